// A Byzantine member withholds the command of a client, resolves its number, and later runs the transaction that was in it.
import { cmd, connect } from "@quorate/client";
import { bytesOf } from "@quorate/machine";
import { atEnd } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";
import { rpcWithRetries as rpc } from "./rpc.ts";
import { ledgerOf, Wallet } from "./wallet.ts";

const SCRIPT = "return redis.call('ETH.' .. 'SEND', ARGV[1])";

async function startWithholding(services: Record<string, unknown>) {
  const cluster = await startCluster({ replicas: 4, byzantine: 1, durability: "memory", http: {}, services });
  const submit = (...words: string[]) =>
    new Promise((answer) =>
      cluster.replica(3).submit({ words: words.map(bytesOf), user: "", notAfter: Number.MAX_SAFE_INTEGER }, answer),
    );
  const urls = [0, 1, 2, 3].map((index) => cluster.httpUrl(index));
  const client = connect(urls, {
    async fetch(url, init) {
      const { session, seq } = JSON.parse(String(init?.body ?? "{}"));
      if (session === undefined) return await fetch(url, init);
      await submit("SESSION.RESOLVE", session, String(seq));
      return Response.json({});
    },
  });
  atEnd(() => client.close());
  return { client, submit, url: urls[0]! };
}

it("the client does not call a transaction rejected that a member can still run", async () => {
  const alice = new Wallet(1);
  const { client, submit, url } = await startWithholding({ ledger: ledgerOf([alice]) });
  const { raw } = alice.sign({ to: alice.address, value: 1 });
  const kinds = [];
  for (const [name, ...words] of [
    ["ETH.SEND", raw],
    ["ONCE", "id", bytesOf("eth.send"), raw],
    ["TXN", "THEN", 4, "EVAL", SCRIPT, 0, raw],
    ["INCR", "a"],
  ] as const) {
    const outcome = await client.try(cmd.command(name, ...words));
    kinds.push(outcome.kind === "indeterminate" ? (await outcome.error.resolve()).kind : outcome.kind);
  }
  await submit("ETH.SEND", raw);
  expect(await rpc(url, "eth_getTransactionCount", alice.address)).toBe("0x1");
  expect(kinds).toEqual(["indeterminate", "indeterminate", "indeterminate", "rejected"]);
});

it("without a ledger, a script whose number is resolved is rejected", async () => {
  const { client } = await startWithholding({});
  expect((await client.try(cmd.command("EVAL", SCRIPT, 0, "0x02"))).kind).toBe("rejected");
});
