// Stake selects the validators, and the holders govern, while transfers continue.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { checkpointOf, createLightClient, sourceOf } from "@quorate/client/light";
import { type StakeReport, VALIDATORS } from "@quorate/ledger/stake";
import { formatEther, type Hex, parseEther, parseGwei } from "viem";
import { accounts, artifact, callOf, client, directory, members, read, send, stop, until, urls } from "./cluster.ts";
import { createGovernor, createSafe, executeBySafe, executeByVote } from "./governance.ts";

const validators = { abi: artifact("@quorate/ledger/artifacts/Validators.json").abi, address: VALIDATORS };
const [r1, r2, r3, r4, r5, r6] = accounts as [Account, Account, Account, Account, Account, Account];
const payers = accounts.slice(7);
const light = createLightClient(await checkpointOf(readFileSync(join(directory, "genesis.json"), "utf8")));
const source = sourceOf(light, urls);
const acknowledged: Hex[] = [];
let isPaying = true;

type Account = (typeof accounts)[number];

async function pay(from: Account, to: Account): Promise<void> {
  for (; isPaying; await pause(50))
    acknowledged.push((await send(from, { to: to.address, value: 1n })).transactionHash);
}

async function seated(expected: string): Promise<void> {
  await until(`the members ${expected}`, async () => {
    const { candidates } = (await client.request({ method: "quorate_getStake" } as never)) as StakeReport;
    const names = candidates.filter(({ role }) => role === "member").map(({ name }) => name);
    return names.sort().join(" ") === expected;
  });
  // The trust of a light client expires: in this cluster after five minutes.
  await until("a header", () => source.update());
  console.log(`  the members are ${expected}, after ${acknowledged.length} transfers`);
}

async function supply(): Promise<bigint> {
  const blockNumber = await client.getBlockNumber({ cacheTime: 0 });
  const holders = [VALIDATORS, ...accounts.map(({ address }) => address)];
  const balances = await Promise.all(holders.map((address) => client.getBalance({ address, blockNumber })));
  return balances.reduce((sum, balance) => sum + balance);
}

async function changeValidators(): Promise<void> {
  await send(r1, callOf(validators, "setPeriod", 4));
  await seated("r1 r2 r3 r4");
  console.log("r6 bonds 200 ether more");
  await send(r6, { ...callOf(validators, "bond", 0), value: parseEther("200") });
  await seated("r1 r2 r3 r6");
  console.log("r2 is killed");
  process.kill(members[1]!.pid, "SIGKILL");
  await seated("r1 r3 r4 r6");
}

async function govern(): Promise<void> {
  const safe = await createSafe([r1, r2, r3], 2);
  await send(r1, callOf(validators, "transferOwnership", safe.address));
  await executeBySafe(safe, [r1, r3], callOf(validators, "setMinGasPrice", parseGwei("1")));
  assert.equal(await until("the price", () => client.getGasPrice()), parseGwei("1"));
  console.log("two of the Safe's three owners raise the gas price to 1 gwei");
  const governor = await createGovernor(validators);
  await executeBySafe(safe, [r2, r3], callOf(validators, "transferOwnership", await read(governor, "timelock")));
  console.log("the holders vote on five seats: r1, r3 and r5 for it, r4 against it");
  const votes: [Account, boolean][] = [r1, r3, r5, r4].map((voter) => [voter, voter !== r4]);
  await executeByVote(governor, votes, callOf(validators, "setSeats", 5), "Five seats");
  await seated("r1 r3 r4 r5 r6");
}

async function check(first: bigint): Promise<void> {
  for (const hash of acknowledged)
    assert.equal((await until("a receipt", () => client.getTransactionReceipt({ hash }))).status, "success");
  console.log(`all ${acknowledged.length} acknowledged transfers have a receipt`);
  assert.equal(await until("the supply", supply), first);
  const [, , , fees] = await read<bigint[]>(validators, "positionOf", r1.address, r1.address);
  assert.ok(fees! > 0n);
  console.log(
    `the sum of all tokens is still ${formatEther(first)} ether; r1 can claim ${formatEther(fees!)} ether of fees`,
  );
  const { blockNumber } = await until("a proof", () => source.receipt(acknowledged[0]!));
  console.log(
    `a light client has followed ${light.checkpoint.term} handovers, and verifies a transfer of block ${blockNumber}`,
  );
}

try {
  const first = await until("the supply", supply);
  const paying = Promise.all(payers.map((from, at) => pay(from, payers[(at + 1) % payers.length]!)));
  await Promise.race([paying, changeValidators().then(govern)]);
  isPaying = false;
  await paying;
  await check(first);
} finally {
  isPaying = false;
  await stop();
}
