// Tokens cross between two ledgers, while validators change, a replica dies, and the relayer is killed. Then one ledger is restored.
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { VALIDATORS } from "@quorate/ledger/stake";
import { type Hex, maxUint256, parseEther } from "viem";
import { ownArtifact } from "../shared/artifacts.ts";
import { accountOf, deployer, kill, seated, startCluster } from "../shared/cluster.ts";
import { callOf, until } from "../shared/connection.ts";
import { runExample } from "../shared/processes.ts";
import { sizeArgument } from "../shared/size.ts";
import { followOnAnvil } from "./anvil.ts";
import { addressOn, arrival, deliveredAt, type End, openBridge, sentAt, startRelayer } from "./bridge.ts";
import { restoreAndMove } from "./restore.ts";

/** The number of token transfers in each direction. */
const TRANSFERS = sizeArgument("transfers", { usual: 1000, unit: 20, most: 5000 });
const HOLDERS = [5, 6, 7, 8].map(accountOf);
const FUNDS = parseEther("1000");

const hashes: Hex[] = [];

/**
 * Makes the example's token holders send tokens to each other across the bridge, from the side `from` to the side `to`. Each
 * holder uses a different replica. Resolves when the side `from` has sent `total` transfers, including those of earlier calls.
 */
async function transfer(from: End, to: End, total: number, amountOf = (number: number) => BigInt(number)) {
  let next = Number(await sentAt(from));
  const sending = HOLDERS.map(async (holder, at) => {
    const ledger = from.ledger.through(at);
    const friend = HOLDERS[(at + 1) % HOLDERS.length]!;
    while (next < total) {
      const call = callOf(from.bridge, "crosschainTransfer", addressOn(to.ledger, friend.address), amountOf(++next));
      hashes.push((await ledger.send(holder, call)).transactionHash);
    }
  });
  await Promise.all(sending);
}

async function check(from: End, to: End): Promise<void> {
  type Event = { id: Hex };
  const listed = (events: Event[]) => events.map(({ id }) => id).sort();
  const sent = listed(await from.ledger.events(from.bridge, "TransferSent"));
  assert.equal(sent.length, TRANSFERS);
  assert.deepEqual(listed(await to.ledger.events(to.bridge, "TransferPaid")), sent);
  console.log(`each of ${sent.length} transfers from chain ${from.ledger.chainId} has arrived once`);
}

await runExample(async () => {
  const [a, b] = await Promise.all([
    startCluster(["--candidates", "5"]),
    startCluster(["--candidates", "4"], { chainId: 1338 }),
  ]);
  const { away, home, token } = await openBridge(a, b);
  const verifyOnAnvil = await followOnAnvil(a);
  const relayers = [startRelayer(home, away)];
  for (const holder of HOLDERS) {
    await a.ledger.send(deployer, callOf(token, "transfer", holder.address, 2n * FUNDS));
    await a.ledger.send(holder, callOf(token, "approve", home.bridge.address, maxUint256));
  }
  await transfer(home, away, HOLDERS.length, () => FUNDS);
  await arrival(home, away);
  console.log("four holders lock tokens on chain 1337, and get bridged tokens on chain 1338");

  const faults: Record<string, () => Promise<void> | void> = {
    async "r5 bonds more tokens, and replaces a validator of chain 1337"() {
      const validators = { abi: ownArtifact("Validators").abi, address: VALIDATORS };
      await a.ledger.send(accountOf(4), { ...callOf(validators, "bond", 0), value: parseEther("300") });
      await seated(a, "r1 r2 r3 r5");
      await verifyOnAnvil(hashes[0]!);
    },
    "r2 of chain 1338 is killed": () => kill(b, "r2"),
    async "the relayer is killed, and starts again after two seconds"() {
      relayers.pop()!.kill("SIGKILL");
      await pause(2000);
      relayers.push(startRelayer(home, away));
    },
    "a second relayer starts": () => void relayers.push(startRelayer(home, away, accountOf(1))),
  };
  for (const [at, [text, fault]] of Object.entries(faults).entries()) {
    const total = Math.ceil((TRANSFERS * (at + 1)) / 4);
    const before = await deliveredAt(away);
    const disturb = async (): Promise<void> => {
      await until("a delivery", async () => (await deliveredAt(away)) > before);
      console.log(text);
      await fault();
    };
    await Promise.all([transfer(home, away, total), transfer(away, home, total), disturb()]);
    await Promise.all([arrival(home, away), arrival(away, home)]);
    console.log(`  ${total} transfers have arrived in each direction`);
  }

  await check(home, away);
  await check(away, home);
  const locked = await a.ledger.read(token, "balanceOf", home.bridge.address);
  assert.equal(await b.ledger.read(away.bridge, "totalSupply"), locked);
  console.log(`locked on chain 1337 and minted on chain 1338: ${locked} units each`);
  await restoreAndMove(a, { token, home, away }, relayers, HOLDERS[0]!);
});
