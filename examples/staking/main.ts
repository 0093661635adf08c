// Stake selects the validators, and the holders govern, while transfers continue.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { checkpointOf, createLightClient, sourceOf } from "@quorate/client/light";
import { VALIDATORS } from "@quorate/ledger/stake";
import { formatEther, type Hex, parseEther, parseGwei } from "viem";
import { ownArtifact } from "../shared/artifacts.ts";
import { accountOf, kill, seated, startCluster } from "../shared/cluster.ts";
import { callOf, until } from "../shared/connection.ts";
import { runExample } from "../shared/processes.ts";
import { createSafe, executeBySafe } from "../shared/safe.ts";
import { createGovernor, executeByVote } from "./governance.ts";

/** The minimum number of token transfers that must succeed after each change of the members, before the example goes on. */
const TRANSFERS_MIN = 10;

const cluster = await startCluster(["--candidates", "7"]);
const { directory, ledger } = cluster;
const validators = { abi: ownArtifact("Validators").abi, address: VALIDATORS };
/** The ten development accounts. The last three have no stake. */
const accounts = Array.from({ length: 10 }, (_, at) => accountOf(at));
const [r1, r2, r3, r4, r5, r6] = accounts as [Account, Account, Account, Account, Account, Account];
const payers = accounts.slice(7);
const light = createLightClient(await checkpointOf(readFileSync(join(directory, "genesis.json"), "utf8")));
const source = sourceOf(light, ledger.urls);
const acknowledged: Hex[] = [];
let isPaying = true;

type Account = (typeof accounts)[number];

async function pay(from: Account, to: Account): Promise<void> {
  for (; isPaying; await pause(50))
    acknowledged.push((await ledger.send(from, { to: to.address, value: 1n })).transactionHash);
}

async function showSeats(expected: string): Promise<void> {
  await seated(cluster, expected);
  const before = acknowledged.length;
  await until("more transfers", async () => acknowledged.length >= before + TRANSFERS_MIN);
  // Update the light client, because its trust expires, in this cluster after five minutes.
  await until("a header", () => source.update());
  console.log(`  the members are ${expected}, after ${acknowledged.length} transfers`);
}

async function supply(): Promise<bigint> {
  const blockNumber = await ledger.client.getBlockNumber();
  const holders = [VALIDATORS, ...accounts.map(({ address }) => address)];
  const balances = await Promise.all(holders.map((address) => ledger.client.getBalance({ address, blockNumber })));
  return balances.reduce((sum, balance) => sum + balance);
}

async function changeValidators(): Promise<void> {
  await ledger.send(r1, callOf(validators, "setPeriod", 4));
  await showSeats("r1 r2 r3 r4");
  console.log("r6 bonds 200 ether more");
  await ledger.send(r6, { ...callOf(validators, "bond", 0), value: parseEther("200") });
  await showSeats("r1 r2 r3 r6");
  console.log("r2 is killed");
  kill(cluster, "r2");
  await showSeats("r1 r3 r4 r6");
}

async function govern(): Promise<void> {
  const safe = await createSafe(ledger, [r1, r2, r3], 2);
  await ledger.send(r1, callOf(validators, "transferOwnership", safe.address));
  await executeBySafe(ledger, safe, [r1, r3], callOf(validators, "setMinGasPrice", parseGwei("1")));
  assert.equal(await until("the price", () => ledger.client.getGasPrice()), parseGwei("1"));
  console.log("two of the Safe's three owners raise the gas price to 1 gwei");
  const governor = await createGovernor(ledger, validators);
  await executeBySafe(
    ledger,
    safe,
    [r2, r3],
    callOf(validators, "transferOwnership", await ledger.read(governor, "timelock")),
  );
  console.log("the holders vote on five seats: r1, r3 and r5 for it, r4 against it");
  const votes: [Account, boolean][] = [r1, r3, r5, r4].map((voter) => [voter, voter !== r4]);
  await executeByVote(ledger, governor, votes, callOf(validators, "setSeats", 5), "Five seats");
  await showSeats("r1 r3 r4 r5 r6");
}

async function check(first: bigint): Promise<void> {
  for (const hash of acknowledged)
    assert.equal((await until("a receipt", () => ledger.client.getTransactionReceipt({ hash }))).status, "success");
  console.log(`all ${acknowledged.length} acknowledged transfers have a receipt`);
  assert.equal(await until("the supply", supply), first);
  const [, , , fees] = await ledger.read<bigint[]>(validators, "positionOf", r1.address, r1.address);
  assert.ok(fees! > 0n);
  console.log(
    `the sum of all tokens is still ${formatEther(first)} ether; r1 can claim ${formatEther(fees!)} ether of fees`,
  );
  const { blockNumber } = await until("a proof", () => source.receipt(acknowledged[0]!));
  console.log(
    `a light client has followed ${light.checkpoint.term} handovers, and verifies a transfer of block ${blockNumber}`,
  );
}

await runExample(async () => {
  const first = await until("the supply", supply);
  const paying = Promise.all(payers.map((from, at) => pay(from, payers[(at + 1) % payers.length]!)));
  await Promise.race([paying, changeValidators().then(govern)]);
  isPaying = false;
  await paying;
  await check(first);
});
