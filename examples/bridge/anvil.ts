// Runs the contract `LightClient` on anvil, to show that it needs nothing from Quorate.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { checkpointOf, type Handover, type ReceiptProof } from "@quorate/client/light";
import type { Hex } from "viem";
import { startAnvil } from "../shared/anvil.ts";
import { ownArtifact } from "../shared/artifacts.ts";
import { type Cluster, deployer } from "../shared/cluster.ts";
import { callOf } from "../shared/connection.ts";

/**
 * Deploys the contract `LightClient` on anvil, a local Ethereum node. At first the contract trusts only the committee in the
 * cluster's genesis. Returns a function that, given the hash of a transaction, submits all handovers since the genesis to the
 * contract, and then has the contract verify the transaction's receipt.
 */
export async function followOnAnvil({ directory, ledger }: Cluster): Promise<(hash: Hex) => Promise<void>> {
  const anvil = await startAnvil(31_337);
  const checkpoint = await checkpointOf(readFileSync(join(directory, "genesis.json"), "utf8"));
  const light = await anvil.deploy(deployer, ownArtifact("LightClient"), checkpoint, deployer.address);
  return async (hash) => {
    const proof = await ledger.request<ReceiptProof>("quorate_getReceiptProof", hash, 0);
    const verify = (given: ReceiptProof) =>
      anvil.read<Hex>(light, "verifyReceipt", given, given.index, given.receiptPath);
    await assert.rejects(verify(proof), /UnknownCommittee/);
    const handOver = (handover: Handover) => anvil.send(deployer, callOf(light, "handOver", handover, handover.next));
    for (const handover of proof.handovers) await handOver(handover);
    const receipt = await verify(proof);
    const { logs } = await ledger.receipt(hash);
    assert.ok(logs.length > 0 && logs.every(({ data }) => receipt.includes(data.slice(2))));
    await assert.rejects(verify({ ...proof, index: proof.index + 1 }), /WrongPath/);
    console.log(
      `  a LightClient on anvil follows to term ${proof.certificate.committee.term}, and verifies the first transfer`,
    );
  };
}
