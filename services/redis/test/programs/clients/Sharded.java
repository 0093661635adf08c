// Jedis and Lettuce in cluster mode, in proxy.all.test.ts. The arguments are the name of the client, and a URL.
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.pubsub.RedisPubSubAdapter;
import java.net.URI;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.function.BiFunction;
import java.util.stream.Collectors;
import javax.net.ssl.SSLContext;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisShardedPubSub;

public class Sharded {
  static final String SCRIPT = "return redis.call('INCR', KEYS[1])";

  /** Jedis would load TLS only after it has connected. On a busy machine, that outlasts the time that the proxy gives a handshake. */
  static void loadTls() throws Exception {
    var engine = SSLContext.getDefault().createSSLEngine();
    engine.setUseClientMode(true);
    engine.wrap(ByteBuffer.allocate(0), ByteBuffer.allocate(engine.getSession().getPacketBufferSize()));
  }

  public static void main(String[] args) throws Exception {
    loadTls();
    var name = args[0];
    Callable<List<Object>> count;
    BiFunction<String, String, Long> publish;
    if (name.equals("Jedis")) {
      var url = URI.create(args[1]);
      var credentials = url.getUserInfo().split(":");
      var jedis = redis.clients.jedis.RedisClusterClient.builder()
          .nodes(Set.of(new HostAndPort(url.getHost(), url.getPort())))
          .clientConfig(DefaultJedisClientConfig.builder()
              .ssl(true).timeoutMillis(60_000).user(credentials[0]).password(credentials[1]).build())
          .build();
      var confirmed = new CountDownLatch(1);
      var listener = new JedisShardedPubSub() {
        public void onSSubscribe(String channel, int count) {
          confirmed.countDown();
        }

        public void onSMessage(String channel, String message) {
          System.out.println("message " + message);
        }
      };
      new Thread(() -> jedis.ssubscribe(listener, name)).start();
      confirmed.await();
      count = () -> {
        try (var pipeline = jedis.pipelined()) {
          var a = pipeline.incr(name + ":a");
          var b = pipeline.incr(name + ":b");
          pipeline.sync();
          return List.of(a.get(), b.get(), jedis.eval(SCRIPT, 1, name + ":c"));
        }
      };
      publish = jedis::spublish;
    } else {
      var lettuce = io.lettuce.core.cluster.RedisClusterClient.create(args[1]);
      var subscriber = lettuce.connectPubSub();
      subscriber.addListener(new RedisPubSubAdapter<String, String>() {
        public void smessage(String channel, String message) {
          System.out.println("message " + message);
        }
      });
      subscriber.sync().ssubscribe(name);
      var connection = lettuce.connect();
      count = () -> {
        var commands = connection.async();
        var a = commands.incr(name + ":a");
        var b = commands.incr(name + ":b");
        var c = commands.<Long>eval(SCRIPT, ScriptOutputType.INTEGER, name + ":c");
        return List.of(a.get(), b.get(), c.get());
      };
      publish = connection.sync()::spublish;
    }
    try {
      while (true) {
        var counts = count.call().stream().distinct().map(Object::toString).collect(Collectors.joining(","));
        System.out.println(publish.apply(name, counts) > 0 ? counts : "no subscriber");
        Thread.sleep(2);
      }
    } catch (Exception error) {
      System.out.println(error);
    }
  }
}
