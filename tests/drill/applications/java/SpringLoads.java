// SpringLoads.java - Spring Data Redis over Lettuce, with the settings of docs/guides/SPRING.md.
import io.lettuce.core.ClientOptions;
import io.lettuce.core.SocketOptions;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceClientConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.core.script.RedisScript;
import org.springframework.data.redis.listener.ChannelTopic;
import org.springframework.data.redis.listener.RedisMessageListenerContainer;

class SpringLoads extends Loads {
    private final LettuceConnectionFactory factory;
    private final StringRedisTemplate redis;

    SpringLoads() {
        var socket = SocketOptions.builder().connectTimeout(Duration.ofSeconds(2)).build();
        factory = new LettuceConnectionFactory(
            new RedisSentinelConfiguration("mymaster", new HashSet<>(SENTINELS)),
            LettuceClientConfiguration.builder().commandTimeout(Duration.ofSeconds(6))
                .clientOptions(ClientOptions.builder().socketOptions(socket).build()).build());
        factory.afterPropertiesSet();
        redis = new StringRedisTemplate(factory);
        Executors.newSingleThreadScheduledExecutor().scheduleWithFixedDelay(() -> {
            try {
                factory.validateConnection();
            } catch (RuntimeException error) {
                error.printStackTrace();
            }
        }, 1, 1, TimeUnit.SECONDS);
    }

    long limit(String key) {
        return redis.execute(RedisScript.of(LIMITER, Long.class), List.of(key));
    }

    void set(String key, String value) {
        redis.opsForValue().set(key, value);
    }

    String get(String key) {
        return redis.opsForValue().get(key);
    }

    void push(String key, String job) {
        redis.opsForList().rightPush(key, job);
    }

    String pop(String key) {
        return redis.opsForList().leftPop(key, Duration.ofSeconds(1));
    }

    void publish(String channel, String message) {
        redis.convertAndSend(channel, message);
    }

    void subscribe(String channel, Consumer<String> hear) {
        var container = new RedisMessageListenerContainer();
        container.setConnectionFactory(factory);
        container.addMessageListener((message, pattern) -> hear.accept(message.toString()),
                                     new ChannelTopic(channel));
        container.afterPropertiesSet();
        container.start();
    }

    public static void main(String[] arguments) throws Exception {
        new SpringLoads().run();
    }
}
