// Adds to the stake of a new genesis what its author cannot know: the code of the contract, and the keys of the replicas.
import { type Hex, toHex } from "@quorate/evm";
import type { Founder } from "@quorate/server";
import { readArtifact } from "../artifacts.ts";
import { Attester } from "../module/stake/index.ts";

/** The data of a restored cluster have their code and their candidates already. */
export function completeStake(stake: Readonly<Record<string, unknown>>, founders: readonly Founder[]): object {
  const attesterOf = ({ secret }: Founder): Hex => new Attester(secret).address;
  const withKeys = (candidate: { readonly name?: unknown } | null): unknown => {
    const founder = founders.find(({ name }) => name === candidate?.name);
    return {
      ...(founder && { key: toHex(founder.publicKey), attester: attesterOf(founder), address: founder.address }),
      ...candidate,
    };
  };
  const { candidates } = stake;
  return {
    ...stake,
    candidates: Array.isArray(candidates) ? candidates.map(withKeys) : candidates,
    attesters: founders.filter(({ isMember }) => isMember).map(attesterOf),
    createdAt: Math.floor(Date.now() / 1000),
    code: stake["code"] ?? readArtifact("Validators").deployedBytecode,
  };
}
