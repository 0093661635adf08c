// An export and an import through the command line, with real processes.
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { scaled, startProcess, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { Guide } from "./ledger-migration.ts";
import { rpc } from "./rpc.ts";
import { COUNTER, ledgerOf, STORE, Wallet, word } from "./wallet.ts";

const SLOTS = scaled({ small: 12_000, all: 12_000, long: 50_000 });

it("an export imports into a new ledger with an equal state, even if the import is killed", {
  timeout: 600_000,
}, async () => {
  const alice = new Wallet(1);
  const guide = new Guide();
  const { allocations } = ledgerOf([alice]) as { allocations: Record<string, object> };
  const storage = Object.fromEntries(
    Array.from({ length: SLOTS }, (_, at) => [word(2n ** 255n + BigInt(at)), word(2n ** 200n)]),
  );
  const ledger = ledgerOf([], { allocations: { ...allocations, [STORE]: { ...allocations[STORE], storage } } });
  const old = (await startProcessCluster({ replicas: 1, durability: "memory", ledger })).httpUrl(0);
  const sent = [{ to: COUNTER, value: 5 }, { to: COUNTER }, { to: STORE, data: word(2n ** 255n) }].map((fields) =>
    alice.sign(fields),
  );
  const receipts = [];
  for (const { raw } of sent) receipts.push(await rpc(old, "eth_sendRawTransactionSync", raw));
  const exported = JSON.parse(await guide.run("export", old, "--block 2 --json"));
  const linesOf = (name: string) =>
    guide
      .read(`archive/${name}.jsonl`)
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
  expect(exported).toMatchObject({ from: 0, block: 2, slots: SLOTS + 1 });
  expect(linesOf("receipts")).toEqual(receipts.slice(0, 2));
  expect(linesOf("blocks").slice(2)).toEqual([await rpc(old, "eth_getBlockByNumber", "0x2", true)]);

  Object.assign(guide.variables, { BLOCK: "2", ROOT: exported.stateRoot });
  const state = guide.read("archive/state.jsonl");
  writeFileSync(join(guide.folder, "dump.jsonl"), state.replace('"balance":"5"', '"balance":"6"'));
  await expect(guide.run("prepare")).rejects.toThrow(`not ${exported.stateRoot}`);
  writeFileSync(join(guide.folder, "dump.jsonl"), state);
  await guide.run("prepare");
  const settings = JSON.parse(guide.read("ledger.json"));
  const url = (await startProcessCluster({ replicas: 1, durability: "memory", ledger: settings })).httpUrl(0);
  const killed = startProcess([...(await guide.command("ledger import", url))]);
  const exit = once(killed, "exit");
  await waitUntil(async () => (await rpc(url, "quorate_getImport")).next !== settings.importHash, "a chunk", 300_000);
  killed.kill("SIGKILL");
  await exit;
  const { chunks, sent: rest } = JSON.parse(await guide.run("ledger import", url, "--json"));
  expect(rest).toBeLessThan(chunks);
  expect(JSON.parse(await new Guide().run("export", url, "--json"))).toEqual({ ...exported, from: 2 });
  await expect(rpc(url, "eth_sendRawTransaction", sent[1]!.raw)).rejects.toThrow("nonce too low");
  const { blockNumber, gasUsed } = receipts[2];
  expect(await rpc(url, "eth_sendRawTransactionSync", sent[2]!.raw)).toMatchObject({ blockNumber, gasUsed });
});
