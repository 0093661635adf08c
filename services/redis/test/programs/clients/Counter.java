// Jedis and Lettuce in proxy.all.test.ts. The arguments are the name of the client, and a URL.
import java.net.URI;
import java.util.function.Function;

public class Counter {
  public static void main(String[] args) throws Exception {
    Function<String, Long> increment;
    if (args[0].equals("Jedis")) increment = redis.clients.jedis.RedisClient.create(URI.create(args[1]))::incr;
    else increment = io.lettuce.core.RedisClient.create(args[1]).connect().sync()::incr;
    try {
      while (true) {
        System.out.println(increment.apply(args[0]));
        Thread.sleep(2);
      }
    } catch (RuntimeException error) {
      System.out.println(error);
    }
  }
}
