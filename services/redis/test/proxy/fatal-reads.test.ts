// A read can end the replica that runs it. The proxy must stop such a read, and no other.
import { waitUntil } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { afterChecks, ask, blocked, openTestProxy, pretend, send, type TestProxy } from "./open-proxy.ts";

const BLAMED = /^-ERR two replicas failed/;
const WAIT = "XREAD BLOCK 0 STREAMS fatal 0";

/** Lets each linearizable read of the key `fatal` kill the next relay, up to `countMax` times. */
function killAtRead({ relays, replica }: TestProxy, first = 0, countMax = Infinity): { count: number } {
  const read = replica.read.bind(replica);
  const kills = { count: 0 };
  replica.read = (words, ...rest) => {
    const isFatal = kills.count < countMax && words.some((word) => String(word) === "fatal");
    return isFatal ? relays[first + kills.count++]!.kill() : read(words, ...rest);
  };
  return kills;
}

describe("a read", () => {
  it.each(["GET fatal", WAIT])("gets an error after it has ended two replicas: %s", async (line) => {
    const test = await openTestProxy({ relays: 3, limits: { blameMs: 60 } });
    const kills = killAtRead(test);
    const replies = await ask(await test.connect(), `${line}; INCR n`);
    expect([replies.split("; "), kills.count]).toEqual([[expect.stringMatching(BLAMED), ":1"], 2]);
  });

  it("ends only two replicas if it becomes fatal while it waits", async () => {
    const test = await openTestProxy({ relays: 3, limits: { blameMs: 0 } });
    const reply = ask(await test.connect(), WAIT);
    await blocked(test.direct, 1);
    const kills = killAtRead(test, 1);
    test.relays[0]!.kill();
    expect([await reply, kills.count]).toEqual([expect.stringMatching(BLAMED), 1]);
  });

  it("with $ gets the entry that was added during a switch, and so ends only two replicas if that is fatal", async () => {
    const test = await openTestProxy({ relays: 4, limits: { blameMs: 0 } });
    const client = await test.connect();
    const { direct, links, proxy, relays, replica } = test;
    const addDuringSwitch = async (relay: number, value: string): Promise<string> => {
      send(client, "XREAD BLOCK 0 STREAMS events $");
      await blocked(direct, 1);
      await afterChecks(proxy, 3);
      links.at(-1)!.holds = "replies";
      await ask(direct, `XADD events * f ${value}`);
      relays[relay]!.kill();
      return await client.reply();
    };
    const read = replica.read.bind(replica);
    replica.read = (words, answer, ...rest) =>
      read(
        words,
        (outcome) => (JSON.stringify(outcome).includes("fatal") ? relays[2]!.kill() : answer(outcome)),
        ...rest,
      );
    expect(await addDuringSwitch(0, "harmless")).toContain("harmless");
    expect(await addDuringSwitch(1, "fatal")).toMatch(BLAMED);
  });

  it("that only waits survives any number of failed replicas", async () => {
    const { connect, direct, links, proxy, relays } = await openTestProxy({ relays: 4, limits: { blameMs: 0 } });
    const reply = ask(await connect(), WAIT);
    for (const at of [0, 1, 2]) {
      await waitUntil(() => links[at]?.sent.includes("XREAD") === true);
      await blocked(direct, 1);
      await afterChecks(proxy, 3);
      relays[at]!.kill();
    }
    await ask(direct, "XADD fatal 1-1 f v");
    expect(await reply).toContain("1-1");
  });

  it("is repeated if a failed replica answers again, but not if it has restarted", async () => {
    const test = await openTestProxy({ relays: 3 });
    const client = await test.connect();
    const [first] = test.proxy.cluster.replicas.values();
    killAtRead(test, 0, 2);
    send(client, "GET fatal");
    await waitUntil(() => test.links.length === 3);
    pretend(test.proxy, 0, { runId: "restarted" });
    test.relays[0]!.revive();
    await waitUntil(() => first!.state === "ready");
    await afterChecks(test.proxy, 3);
    expect(test.links[2]!.sent).not.toContain("fatal");
    test.relays[1]!.revive();
    expect(await client.reply()).toBe("nil");
  });
});
