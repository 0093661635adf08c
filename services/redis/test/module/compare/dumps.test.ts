// Moves values from a real Redis to the machine and back with DUMP and RESTORE.
import { RespClient, scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { crc64 } from "../../../src/module/rdb/crc64.ts";
import { agree } from "./agreement.ts";
import { Chance } from "./chance.ts";
import { exchange, type Words } from "./compare.ts";
import { hasReference, RedisServer } from "./redis-server.ts";
import { scored, VALUES, words } from "./values.ts";
import { printWire, toWire } from "./wire.ts";

const ENCODING: Words = ["OBJECT", "ENCODING", "v"];

describe.skipIf(!hasReference())("DUMP and RESTORE", () => {
  it("move values of every form from Redis to the machine and back", async () => {
    const server = await RedisServer.start();
    const client = await RespClient.connect(server.port);
    const driver = new Driver({ time: Date.now() });
    for (const [name, [create, read]] of Object.entries(VALUES)) {
      const replies = await exchange(client, [["FLUSHALL"], ...create, read, ["DUMP", "v"], ENCODING]);
      const [original, dump, encoding] = replies.slice(-3);
      expect(toWire(driver.run("RESTORE", "v", "0", String(dump!.value), "REPLACE"), 2), name).toEqual({
        type: "+",
        value: "OK",
      });
      const here = toWire(driver.run(...read), 2);
      expect(agree(read, here, original!), `${name}: ${printWire(here).slice(0, 500)}`).toBe(true);
      expect(toWire(driver.run(...ENCODING), 2), name).toEqual(encoding);
      const back = toWire(driver.run("DUMP", "v"), 2);
      const [restored, there] = await exchange(client, [["RESTORE", "v", "0", String(back.value), "REPLACE"], read]);
      expect(restored, name).toEqual({ type: "+", value: "OK" });
      expect(agree(read, there!, original!), `${name}: ${printWire(there!).slice(0, 500)}`).toBe(true);
    }
    client.close();
  });
});

it.skipIf(!hasReference())("Redis can trim a stream that it has restored from DUMP", async () => {
  const client = await RespClient.connect((await RedisServer.start()).port);
  const driver = new Driver();
  for (const id of [1, 2, 3]) driver.run("XADD", "s", `${id}-1`, "field", "value");
  client.send(["RESTORE", "s", "0", String(toWire(driver.run("DUMP", "s"), 2).value)], ["XTRIM", "s", "MAXLEN", "1"]);
  expect(await client.replies(2)).toEqual(["OK", ":2"]);
});

describe.skipIf(!hasReference())("small collections", () => {
  it("have the order of Redis", async () => {
    const client = await RespClient.connect((await RedisServer.start()).port);
    const integers = Array.from({ length: 512 }, (_, at) => String(((at * 7919) % 1009) - 500));
    const commands: readonly Words[] = [
      ["SADD", "integers", ...integers.slice(2), "9223372036854775807", "9223372036854775806"],
      ["SMEMBERS", "integers"],
      ["SSCAN", "integers", "0", "COUNT", "1"],
      ["SUNION", "integers", "missing"],
      ["SADD", "words", ...words(30)],
      ["SREM", "words", words(30)[7]!],
      ["SMEMBERS", "words"],
      ["SSCAN", "words", "0", "COUNT", "1"],
      ["ZADD", "scores", ...integers.slice(0, 128).flatMap((text, at) => [String((at % 9) - 4.5), text])],
      ["ZSCAN", "scores", "0", "COUNT", "1"],
    ];
    expect(new Driver().commit(commands).map((reply) => toWire(reply, 2))).toEqual(await exchange(client, commands));
    client.close();
  });
});

describe("RESTORE", () => {
  it("rejects damaged dumps", () => {
    const driver = new Driver();
    driver.run("RPUSH", "list", ...words(20));
    const dump = driver.run("DUMP", "list");
    const text = dump.kind === "bulk" ? dump.value : "";
    for (let at = 0; at < text.length; at += 7) {
      const damaged = text.slice(0, at) + String.fromCharCode(text.charCodeAt(at) ^ 1) + text.slice(at + 1);
      expect(driver.run("RESTORE", "copy", "0", damaged).kind).toBe("error");
    }
    expect(driver.run("RESTORE", "copy", "0", text)).toMatchObject({ text: "OK" });
  });

  it("rejects or reads any content that has a valid checksum", () => {
    const driver = new Driver();
    driver.run("HSET", "hash", ...words(20));
    driver.run("COPY", "hash", "expiring");
    driver.run("HEXPIRE", "expiring", "100", "FIELDS", "1", words(1)[0]!);
    driver.run("ZADD", "zset", ...scored(words(9)));
    driver.run("XADD", "stream", "1-1", "field", "value");
    driver.run("XGROUP", "CREATE", "stream", "group", "0");
    driver.run("XREADGROUP", "GROUP", "group", "ann", "STREAMS", "stream", ">");
    // A listpack with a text and an integer, as a hash.
    const hash = "\x10\x10\x10\x00\x00\x00\x02\x00\x83abc\x04\xf1\x10\x27\x03\xff\x0a\x00";
    const dumps = ["hash", "expiring", "zset", "stream"].map((key) => {
      const dump = driver.run("DUMP", key);
      return dump.kind === "bulk" ? dump.value.slice(0, -8) : "";
    });
    const chance = new Chance(7);
    const outcomes = new Set<string>();
    for (let run = 0; run < scaled({ small: 500, all: 2_000, long: 10_000 }); run++) {
      const bytes = [...chance.pick([hash, ...dumps])];
      for (let left = chance.below(4); left > 0; left--)
        bytes[chance.below(bytes.length - 2)] = String.fromCharCode(
          chance.pick([0, 0x7f, 0x80, 0x81, 0xff, chance.below(256)]),
        );
      const reply = driver.run("RESTORE", "copy", "0", bytes.join("") + crc64(bytes.join("")), "REPLACE");
      outcomes.add(reply.kind === "error" ? reply.text.replace(/: Quorate has no type .*/, "") : reply.kind);
    }
    expect([...outcomes].sort()).toEqual(["ERR Bad data format", "simple"]);
  });
});
