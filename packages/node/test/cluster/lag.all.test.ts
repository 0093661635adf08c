// A restarted member serves when it has caught up with the others. A Byzantine member that claims too high rounds does not
// prevent that.

import { decodeMessage, encodeMessage, HEADS } from "@quorate/engine";
import { afterEach, describe, expect, it } from "vitest";
import { overridden } from "../../../replica/test/transport/overridden.ts";
import { createLocalCluster, type LocalCluster } from "../../src/run/local-cluster.ts";
import { replyValue, within, write } from "../power/requests.ts";

const READY_MS = 60_000;
const LIMITS = { gcDepth: 24, weakDepth: 12 };

let cluster: LocalCluster;
afterEach(() => cluster.close());

/**
 * The kind of messages that the test withholds from the restarted member. "positions" are the messages in which the other members
 * report their newest rounds. "history" is the bulk data from which the member catches up.
 */
type Withheld = "nothing" | "positions" | "history";

describe.each([
  { name: "a cluster of three", replicas: 3, byzantine: 0 },
  { name: "a cluster of four with a Byzantine member", replicas: 4, byzantine: 1 },
])("$name", ({ byzantine, replicas }) => {
  const away = replicas - 1;
  const byzantineMember = byzantine === 0 ? undefined : 0;

  it("serves through a restarted member after it has caught up", async () => {
    let withheld: Withheld = "nothing";
    /**
     * Rewrites a frame in transit in which a member reports the newest rounds that it knows. If the sender is the Byzantine
     * member, a million is added to its own round. Returns undefined if the test currently withholds such frames from the
     * receiver. Other frames pass unchanged.
     */
    const alter = (frame: Uint8Array, from: number, to: number): Uint8Array | undefined => {
      const message = frame[0] === HEADS ? decodeMessage(frame, replicas) : undefined;
      if (message?.kind !== HEADS) return frame;
      if (to === away && withheld === "positions") return undefined;
      if (from !== byzantineMember) return frame;
      const rounds = message.rounds.map((round, author) => (author === from ? round + 1_000_000 : round));
      return encodeMessage({ ...message, rounds });
    };
    cluster = await createLocalCluster({
      replicas,
      byzantine,
      limits: LIMITS,
      wrapTransport: (transport, member) =>
        overridden(transport, {
          send: (to, channel, bytes) => {
            if (to === away && withheld === "history" && channel === "bulk") return;
            const frame = alter(bytes, member, to);
            if (frame !== undefined) transport.send(to, channel, frame);
          },
        }),
    });
    expect(replyValue(await write(cluster.replica(away), "SET a 0"))).toBe("OK");
    await cluster.kill(away);
    const others = cluster.replicas.slice(0, away).map((_, index) => cluster.replica(index));
    for (let at = 1; at <= 40; at++) expect(replyValue(await write(others[at % away]!, `SET a ${at}`))).toBe("OK");

    withheld = "positions";
    const back = await cluster.start(away);
    expect(await within(READY_MS, () => back.status().quorum.reached)).toBe(true);
    expect(back.ready()).toEqual({
      ready: false,
      why: `it reaches ${replicas} members, but has not heard from a quorum`,
    });
    withheld = "history";
    expect(await within(READY_MS, () => /is \d+ rounds behind/.test(back.ready().why))).toBe(true);
    expect(back.status()).toMatchObject({ mode: "normal", ready: false });
    withheld = "nothing";
    expect(await within(READY_MS, () => back.ready().ready)).toBe(true);
    // Now nothing is withheld.
    expect(replyValue(await write(back, "SET a last"))).toBe("OK");
    for (const replica of others) expect(replica.ready()).toEqual({ ready: true, why: "" });
  });
});
