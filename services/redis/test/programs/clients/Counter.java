// Jedis and Lettuce in proxy.all.test.ts. The arguments are the name of the client, and a URL.
import io.lettuce.core.pubsub.RedisPubSubAdapter;
import java.net.URI;
import java.util.concurrent.CountDownLatch;
import java.util.function.BiFunction;
import java.util.function.Function;
import redis.clients.jedis.JedisPubSub;

public class Counter {
  public static void main(String[] args) throws Exception {
    var name = args[0];
    Function<String, Long> increment;
    BiFunction<String, String, Long> publish;
    if (name.equals("Jedis")) {
      var jedis = redis.clients.jedis.RedisClient.create(URI.create(args[1]));
      var confirmed = new CountDownLatch(1);
      var listener = new JedisPubSub() {
        public void onSubscribe(String channel, int count) {
          confirmed.countDown();
        }

        public void onMessage(String channel, String message) {
          System.out.println("message " + message);
        }
      };
      new Thread(() -> jedis.subscribe(listener, name)).start();
      confirmed.await();
      increment = jedis::incr;
      publish = jedis::publish;
    } else {
      var lettuce = io.lettuce.core.RedisClient.create(args[1]);
      var subscriber = lettuce.connectPubSub();
      subscriber.addListener(new RedisPubSubAdapter<String, String>() {
        public void message(String channel, String message) {
          System.out.println("message " + message);
        }
      });
      subscriber.sync().subscribe(name);
      var commands = lettuce.connect().sync();
      increment = commands::incr;
      publish = commands::publish;
    }
    try {
      while (true) {
        var count = increment.apply(name).toString();
        System.out.println(publish.apply(name, count) > 0 ? count : "no subscriber");
        Thread.sleep(2);
      }
    } catch (RuntimeException error) {
      System.out.println(error);
    }
  }
}
