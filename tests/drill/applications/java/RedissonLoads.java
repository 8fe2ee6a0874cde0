// RedissonLoads.java - Redisson by Sentinel, with its default settings.
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.redisson.Redisson;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

class RedissonLoads extends Loads {
    private final RedissonClient redisson;

    RedissonLoads() {
        Config config = new Config().setCodec(StringCodec.INSTANCE);
        var sentinels = config.useSentinelServers().setMasterName("mymaster");
        SENTINELS.forEach(address -> sentinels.addSentinelAddress("redis://" + address));
        redisson = Redisson.create(config);
    }

    long limit(String key) {
        return redisson.getScript().<Long>eval(RScript.Mode.READ_WRITE, LIMITER,
                                               RScript.ReturnType.LONG, List.<Object>of(key));
    }

    void set(String key, String value) {
        redisson.getBucket(key).set(value);
    }

    String get(String key) {
        return redisson.<String>getBucket(key).get();
    }

    void push(String key, String job) {
        redisson.getBlockingQueue(key).add(job);
    }

    String pop(String key) throws InterruptedException {
        return redisson.<String>getBlockingQueue(key).poll(2, TimeUnit.SECONDS);
    }

    void publish(String channel, String message) {
        redisson.getTopic(channel).publish(message);
    }

    void subscribe(String channel, Consumer<String> hear) {
        redisson.getTopic(channel).addListener(String.class, (from, text) -> hear.accept(text));
    }

    public static void main(String[] arguments) throws Exception {
        new RedissonLoads().run();
    }
}
