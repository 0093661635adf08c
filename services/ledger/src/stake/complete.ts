// Adds to the stake settings of a new genesis the values that its author cannot know: the code of the contract, and the keys of
// the replicas.
import { type Hex, toHex } from "@quorate/evm";
import type { InitialMember } from "@quorate/server";
import { readArtifact } from "../artifacts.ts";
import { Attester } from "../module/stake/index.ts";

/**
 * Returns the stake settings of a genesis with the initial members' keys and the staking contract's bytecode filled in. Bytecode
 * and candidate keys that the settings already contain are kept, because a cluster that is restored from a backup must keep those
 * of the original cluster.
 */
export function completeStake(
  stake: Readonly<Record<string, unknown>>,
  initialMembers: readonly InitialMember[],
): object {
  const attesterOf = ({ secret }: InitialMember): Hex => new Attester(secret).address;
  const withKeys = (candidate: { readonly name?: unknown } | null): unknown => {
    const initialMember = initialMembers.find(({ name }) => name === candidate?.name);
    return {
      ...(initialMember && {
        key: toHex(initialMember.publicKey),
        attester: attesterOf(initialMember),
        address: initialMember.address,
      }),
      ...candidate,
    };
  };
  const { candidates } = stake;
  return {
    ...stake,
    candidates: Array.isArray(candidates) ? candidates.map(withKeys) : candidates,
    attesters: initialMembers.filter(({ isMember }) => isMember).map(attesterOf),
    createdAt: Math.floor(Date.now() / 1000),
    code: stake["code"] ?? readArtifact("Validators").deployedBytecode,
  };
}
