// Redisson in failover.ts. It also uses a lock and a map whose entries expire.
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.BatchOptions;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.client.RedisException;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

public class RedissonUser {
  static final String PUSH = "return redis.call('RPUSH', KEYS[2], redis.call('GET', KEYS[1]))";

  public static void main(String[] args) throws InterruptedException {
    var addresses = Arrays.stream(args).skip(1).map(port -> "redis://127.0.0.1:" + port).toArray(String[]::new);
    var config = new Config().setCodec(StringCodec.INSTANCE);
    if (args[0].equals("sentinel")) config.useSentinelServers().setMasterName("quorate").addSentinelAddress(addresses);
    else config.useSingleServer().setAddress(addresses[0]);
    var redisson = Redisson.create(config);
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) System.out.println(echo(redisson, lines.nextLine()));
    redisson.shutdown();
  }

  static String echo(RedissonClient redisson, String word) throws InterruptedException {
    while (true) {
      try {
        var lock = redisson.getLock("lock");
        lock.lock();
        var map = redisson.<String, String>getMapCacheNative("map");
        map.put("word", word, Duration.ofMinutes(1));
        if (map.remainTimeToLive("word") <= 0) throw new IllegalStateException("the entry has no expiry");
        var batch = redisson.createBatch(BatchOptions.defaults().executionMode(BatchOptions.ExecutionMode.IN_MEMORY_ATOMIC));
        batch.getQueue("list").deleteAsync();
        batch.getBucket("word").setAsync(map.get("word"));
        batch.execute();
        redisson.getScript().eval(RScript.Mode.READ_WRITE, PUSH, RScript.ReturnType.VALUE, List.of("word", "list"));
        lock.unlock();
        return redisson.<String>getBlockingQueue("list").poll(1, TimeUnit.SECONDS);
      } catch (RedisException lost) {
        System.err.println(lost);
        Thread.sleep(100);
      }
    }
  }
}
