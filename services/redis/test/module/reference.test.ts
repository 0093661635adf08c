import { commandReference, commandTable, defineModule } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { describe, expect, it } from "vitest";

describe("the command reference", () => {
  it("documents user modules", () => {
    const auction = defineModule({
      name: "auction",
      commands: {
        bid: {
          arguments: 2,
          summary: "Bids for a lot.",
          syntax: "auction.bid lot amount",
          examples: [{ run: "auction.bid ship 5", reply: '"accepted"' }],
          run: () => "accepted",
        },
        lots: { readonly: true, arguments: 1, run: () => [] },
        anything: () => 1,
      },
    });
    const page = commandReference("# Auction", auction.families);
    expect(page).toContain("- **auction** (3): [auction.anything](#auctionanything), [auction.bid](#auctionbid)");
    expect(page).toContain(
      '### auction.bid\n\nBids for a lot. *(write)*\n\n```text\nauction.bid lot amount\n```\n\n```text\n> auction.bid ship 5\n"accepted"\n```',
    );
    expect(page).toContain("### auction.lots\n\n*(read)*\n\n```text\nauction.lots argument\n```\n");
    expect(page).toContain("```text\nauction.anything [argument ...]\n```");
    expect(page).not.toContain("```text\n\n```");
  });

  it("contains all Redis 7.4 commands of the supported families", () => {
    const wanted =
      "get set getset getdel getex mget mset msetnx setnx setex psetex append strlen getrange setrange incr decr incrby decrby incrbyfloat " +
      "del unlink exists type rename renamenx copy keys scan randomkey dbsize flushdb flushall expire pexpire expireat pexpireat ttl pttl expiretime pexpiretime persist touch object sort sort_ro " +
      "setbit getbit bitcount bitpos bitop bitfield bitfield_ro lcs " +
      "hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen hmget hmset hrandfield hscan hset hsetnx hstrlen hvals " +
      "hexpire hexpireat hexpiretime hpersist hpexpire hpexpireat hpexpiretime hpttl httl " +
      "lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset ltrim rpop rpoplpush rpush rpushx " +
      "sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove spop srandmember srem sscan sunion sunionstore " +
      "zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore " +
      "xadd xlen xrange xrevrange xread xreadgroup xgroup xack xclaim xautoclaim xpending xtrim xdel xinfo xsetid " +
      "geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore " +
      "pfadd pfcount pfmerge " +
      "multi exec discard watch unwatch txn";
    const table = commandTable([redisModule]);
    expect(wanted.split(" ").filter((name) => !table.has(name))).toEqual([]);
  });
});
