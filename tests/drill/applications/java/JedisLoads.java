// JedisLoads.java - Jedis by Sentinel, with its default settings apart from the timeout.
import java.util.List;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisPubSub;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.exceptions.JedisException;

class JedisLoads extends Loads {
    private final RedisSentinelClient jedis = RedisSentinelClient.builder().masterName("mymaster")
        .sentinels(SENTINELS.stream().map(HostAndPort::from).collect(Collectors.toSet()))
        .clientConfig(DefaultJedisClientConfig.builder().socketTimeoutMillis(10_000).build())
        .build();

    long limit(String key) {
        return (Long) jedis.eval(LIMITER, 1, key);
    }

    void set(String key, String value) {
        jedis.set(key, value);
    }

    String get(String key) {
        return jedis.get(key);
    }

    void push(String key, String job) {
        jedis.rpush(key, job);
    }

    String pop(String key) {
        List<String> popped = jedis.blpop(2, key);
        return popped == null ? null : popped.get(1);
    }

    void publish(String channel, String message) {
        jedis.publish(channel, message);
    }

    /** Jedis leaves it to the application to subscribe again. */
    void subscribe(String channel, Consumer<String> hear) {
        new Thread(() -> {
            for (;; LockSupport.parkNanos(100_000_000)) {
                try {
                    jedis.subscribe(new JedisPubSub() {
                        @Override
                        public void onMessage(String from, String message) {
                            hear.accept(message);
                        }
                    }, channel);
                } catch (JedisException error) {
                    System.err.println(error);
                }
            }
        }).start();
    }

    public static void main(String[] arguments) throws Exception {
        new JedisLoads().run();
    }
}
