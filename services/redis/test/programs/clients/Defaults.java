// Jedis and Lettuce in defaults.all.test.ts. The arguments are the name of the client, and a URL.
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.TrackingArgs;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.pubsub.RedisPubSubAdapter;
import java.net.URI;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import redis.clients.jedis.JedisPubSub;

public class Defaults {
  static final String SCRIPT = "return {redis.call('INCR', KEYS[1]), ARGV[1]}";

  public static void main(String[] args) throws Exception {
    if (args[0].equals("Jedis")) useJedis(args[1]);
    else useLettuce(args[1]);
    System.exit(0);
  }

  static void useJedis(String url) {
    var jedis = redis.clients.jedis.RedisClient.create(URI.create(url));
    System.out.println(jedis.set("word", "old"));
    try (var transaction = jedis.multi()) {
      transaction.hset("hash", "field", "1");
      transaction.hgetAll("hash");
      System.out.println(transaction.exec());
    }
    System.out.println(jedis.eval(SCRIPT, List.of("count"), List.of("argument")));
    System.out.println(jedis.hgetdel("hash", "field", "other"));
    jedis.subscribe(new JedisPubSub() {
      @Override public void onSubscribe(String channel, int count) {
        jedis.publish(channel, "hello");
      }

      @Override public void onMessage(String channel, String message) {
        System.out.println(channel + " " + message);
        unsubscribe();
      }
    }, "news");
  }

  static void useLettuce(String url) throws Exception {
    var client = io.lettuce.core.RedisClient.create(url);
    var connection = client.connect();
    var lettuce = connection.sync();
    System.out.println(lettuce.set("word", "old"));
    lettuce.multi();
    lettuce.hset("hash", "field", "1");
    lettuce.hgetall("hash");
    System.out.println(lettuce.exec().stream().toList());
    List<Object> result = lettuce.eval(SCRIPT, ScriptOutputType.MULTI, new String[] {"count"}, "argument");
    System.out.println(result);
    var invalidation = new CompletableFuture<Object>();
    connection.addListener(push -> invalidation.complete(push.getContent(StringCodec.UTF8::decodeKey)));
    lettuce.clientTracking(TrackingArgs.Builder.enabled());
    System.out.println(lettuce.get("word"));
    lettuce.set("word", "new");
    System.out.println(invalidation.get());
    var received = new CompletableFuture<String>();
    var subscriber = client.connectPubSub();
    subscriber.addListener(new RedisPubSubAdapter<>() {
      @Override public void message(String channel, String message) {
        received.complete(channel + " " + message);
      }
    });
    subscriber.sync().subscribe("news");
    lettuce.publish("news", "hello");
    System.out.println(received.get());
  }
}
