// Restores the ledger of the vault from an old backup, and follows "Move to a new bridge" of docs/bridge.md.
import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { formatEther, type LocalAccount, parseEther } from "viem";
import { type Cluster, deployer, kill, runCluster } from "../shared/cluster.ts";
import { type Contract, callOf, until } from "../shared/connection.ts";
import { lineOf, quorate } from "../shared/processes.ts";
import { addressOn, arrival, deployGateways, type End, run, startRelayer } from "./bridge.ts";

export async function restoreAndMove(
  cluster: Cluster,
  { away, home, token }: { readonly token: Contract; readonly home: End; readonly away: End },
  relayers: readonly ChildProcess[],
  holder: LocalAccount,
): Promise<void> {
  const transferOf = (from: End, to: End, gold: string) =>
    callOf(from.bridge, "crosschainTransfer", addressOn(to.ledger, holder.address), parseEther(gold));
  const folder = temporaryDirectory("bridge");
  const backup = join(folder, "old.backup");
  const directory = join(folder, "restored");
  await until("a backup", () => lineOf(quorate(["backup", backup, "--url", `http://${cluster.members[0]!.http}`])));
  await home.ledger.send(holder, transferOf(home, away, "100"));
  await arrival(home, away);
  for (const relayer of relayers) relayer.kill("SIGKILL");
  for (const { name } of cluster.members) kill(cluster, name);
  console.log("chain 1337 loses all disks, and is restored from a backup that lacks one deposit");
  // One member keeps the example small.
  await run("restore", backup, "--members", "r1=127.0.0.1:9001", "--dir", directory);
  const { ledger } = await runCluster(["--dir", directory], home.ledger.chainId);
  assert.equal((await ledger.attempt(holder, transferOf(home, away, "1"))).status, "reverted");
  await away.ledger.send(holder, transferOf(away, home, "30"));
  console.log("  the restored vault refuses deposits; on chain 1338, a holder still sends 30 GOLD back");

  await away.ledger.send(deployer, callOf(away.gateway, "close"));
  const reconcile = (...more: string[]) =>
    run("bridge", "reconcile", `${ledger.urls}`, away.ledger.urls[0]!, "--vault", home.bridge.address, ...more);
  const { lost, shortfall } = await until("a report", reconcile);
  for (const { amount, from } of lost)
    console.log(`  the restore has lost the deposit of ${formatEther(amount)} GOLD by ${from}, which has them twice`);
  await ledger.send(deployer, callOf(token, "transfer", home.bridge.address, BigInt(shortfall)));
  console.log(`  the owner of chain 1337 covers the vault, and so bears the loss of ${formatEther(shortfall)} GOLD`);

  const [onA, onB] = await deployGateways(ledger, away.ledger);
  const a = { ...home, ledger, gateway: onA };
  const b = { ...away, gateway: onB };
  for (const end of [a, b]) await end.ledger.send(deployer, callOf(end.bridge, "moveTo", end.gateway.address));
  startRelayer(a, b);
  await until("the new bridge", () => b.ledger.read<boolean>(b.bridge, "isReady"));
  assert.equal((await reconcile("--resend")).resent, 1);
  await ledger.send(holder, transferOf(a, b, "5"));
  await Promise.all([arrival(b, a), arrival(a, b)]);
  const { locked, minted, unsettled } = await until("a report", reconcile);
  assert.deepEqual([locked, unsettled], [minted, []]);
  console.log(`the new bridge has paid the 30 GOLD, and each token is backed: ${locked} units are locked and minted`);
}
