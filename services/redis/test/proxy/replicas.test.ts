// Which replicas the proxy uses.
import { waitUntil } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { ask, openTestProxy, send } from "./open-proxy.ts";

describe("a replica with another version of the link", () => {
  const MISMATCH = /the proxy has link version 99, and the replica has \d+; run the proxy of/;

  it("refuses a link, and runs none of its commands", async () => {
    const { direct, replica } = await openTestProxy();
    send(direct, `PROXY LINK name ${replica.genesis.clusterId} 99; INCR n`);
    expect([await direct.end(), replica.submissions]).toEqual([expect.stringMatching(MISMATCH), []]);
  });

  it("is not used, and clients learn the reason if there is no other", async () => {
    const { connect, proxy, relays } = await openTestProxy({ relays: 2 });
    const upgrade = async (at: number): Promise<void> => {
      const replica = [...proxy.cluster.replicas.values()][at]!;
      const askReplica = replica.ask.bind(replica);
      replica.ask = (subcommand, ...args) => askReplica(subcommand!, ...args.map(() => "99"));
      await waitUntil(() => replica.state === "down");
    };
    await upgrade(0);
    expect([await ask(await connect(), "INCR n"), relays[1]!.wires.length]).toEqual([":1", 2]);
    await upgrade(1);
    expect([await ask(await connect(), "INCR n"), proxy.isReady]).toEqual([expect.stringMatching(MISMATCH), false]);
  });
});
