// Compiled contracts: those of Quorate and Safe, and the unmodified ones of Uniswap and Aave from the folder `long`.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { Address } from "viem";
import { artifactOf } from "../../services/ledger/contracts/compile.ts";
import { deployer } from "./cluster.ts";
import type { Artifact, Connection, Contract } from "./connection.ts";

export const requireLarge = createRequire(new URL("long/package.json", import.meta.url));

export const ownArtifact = (name: string): Artifact => artifact(`@quorate/ledger/artifacts/${name}.json`);

export function artifact(path: string): Artifact {
  const found = requireLarge(path);
  return { ...found, bytecode: found.bytecode.replace(/^(0x)?/, "0x") };
}

export function deployToken(ledger: Connection, symbol: string, holder: Address, supply: bigint): Promise<Contract> {
  const token = artifactOf("Token", readFileSync(new URL("Token.sol", import.meta.url), "utf8"));
  return ledger.deploy(deployer, token as Artifact, symbol, holder, supply);
}
