// Jedis in failover.ts.
import java.util.Arrays;
import java.util.Scanner;
import java.util.Set;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.UnifiedJedis;
import redis.clients.jedis.exceptions.JedisConnectionException;

public class Client {
  static final String PUSH = "return redis.call('RPUSH', KEYS[2], redis.call('GET', KEYS[1]))";

  public static void main(String[] args) throws InterruptedException {
    var addresses = Arrays.stream(args).skip(1).map(port -> HostAndPort.from("127.0.0.1:" + port)).toList();
    try (UnifiedJedis jedis = args[0].equals("sentinel")
        ? RedisSentinelClient.builder().masterName("quorate").sentinels(Set.copyOf(addresses)).build()
        : RedisClient.create(addresses.get(0))) {
      for (var lines = new Scanner(System.in); lines.hasNextLine(); ) System.out.println(echo(jedis, lines.nextLine()));
    }
  }

  static String echo(UnifiedJedis jedis, String word) throws InterruptedException {
    while (true) {
      try (var transaction = jedis.multi()) {
        transaction.del("list");
        transaction.set("word", word);
        transaction.exec();
        jedis.eval(PUSH, 2, "word", "list");
        return jedis.blpop(1, "list").get(1);
      } catch (JedisConnectionException lost) {
        Thread.sleep(100);
      }
    }
  }
}
