// Adds to the stake of a new genesis what its author cannot know: the code of the contract, and the keys of the replicas.
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { ConfigurationError } from "@quorate/core";
import { type Hex, toHex, unlessRefused } from "@quorate/evm";
import type { Founder } from "@quorate/server";
import { Attester } from "../module/stake/index.ts";

export interface Artifact {
  readonly abi: readonly {
    readonly type: string;
    readonly name?: string;
    readonly inputs?: readonly { readonly name: string; readonly type: string }[];
  }[];
  readonly deployedBytecode: Hex;
}

/** A release contains the compiled contract. In the repository, `scripts/ensure.mjs` compiles it on first use. */
export function readValidators(): Artifact {
  const path = unlessRefused(() => createRequire(import.meta.url).resolve("@quorate/ledger/artifacts/Validators.json"));
  if (path !== undefined && existsSync(path)) return JSON.parse(readFileSync(path, "utf8"));
  throw new ConfigurationError("the contract Validators is not compiled", ["run npm run contracts"]);
}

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
    code: stake["code"] ?? readValidators().deployedBytecode,
  };
}
