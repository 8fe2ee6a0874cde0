// LettuceLoads.java - Lettuce with MasterReplica, which follows Sentinel's announcements.
import io.lettuce.core.ReadFrom;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.api.sync.RedisCommands;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.masterreplica.MasterReplica;
import io.lettuce.core.pubsub.RedisPubSubAdapter;
import java.time.Duration;
import java.util.function.Consumer;

class LettuceLoads extends Loads {
    private final RedisClient client = RedisClient.create();
    private final RedisURI uri =
        RedisURI.create("redis-sentinel://" + String.join(",", SENTINELS) + "?timeout=10s#mymaster");
    private final RedisCommands<String, String> shared = connect(), blocked = connect();

    private RedisCommands<String, String> connect() {
        uri.getSentinels().forEach(sentinel -> sentinel.setTimeout(Duration.ofSeconds(2)));
        var connection = MasterReplica.connect(client, StringCodec.UTF8, uri);
        connection.setReadFrom(ReadFrom.UPSTREAM);
        return connection.sync();
    }

    long limit(String key) {
        return shared.<Long>eval(LIMITER, ScriptOutputType.INTEGER, key);
    }

    void set(String key, String value) {
        shared.set(key, value);
    }

    String get(String key) {
        return shared.get(key);
    }

    void push(String key, String job) {
        shared.rpush(key, job);
    }

    String pop(String key) {
        var popped = blocked.blpop(2, key);
        return popped == null ? null : popped.getValueOrElse(null);
    }

    void publish(String channel, String message) {
        shared.publish(channel, message);
    }

    void subscribe(String channel, Consumer<String> hear) {
        var connection = client.connectPubSub(uri);
        connection.addListener(new RedisPubSubAdapter<>() {
            @Override
            public void message(String from, String message) {
                hear.accept(message);
            }
        });
        connection.sync().subscribe(channel);
    }

    public static void main(String[] arguments) throws Exception {
        new LettuceLoads().run();
    }
}
