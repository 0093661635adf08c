// The compiled contracts, and the names of their errors.
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { ConfigurationError } from "@quorate/core";
import { type AbiValue, decodeAbi, fromHex, type Hex, hashSignature, unlessRefused } from "@quorate/evm";

export interface Artifact {
  readonly abi: readonly {
    readonly type: string;
    readonly name?: string;
    readonly inputs?: readonly { readonly name: string; readonly type: string }[];
  }[];
  readonly bytecode: Hex;
  readonly deployedBytecode: Hex;
}

/**
 * Reads the ABI and the bytecode of a compiled contract. A release contains the compiled contracts. In the repository,
 * `scripts/ensure.mjs` compiles them on first use.
 */
export function readArtifact(
  name: "Validators" | "Gateway" | "LightClient" | "TokenVault" | "Create2Deployer" | "Multicall3",
): Artifact {
  const path = unlessRefused(() => createRequire(import.meta.url).resolve(`@quorate/ledger/artifacts/${name}.json`));
  if (path !== undefined && existsSync(path)) return JSON.parse(readFileSync(path, "utf8"));
  throw new ConfigurationError(`the contract ${name} is not compiled`, ["run npm run contracts"]);
}

/**
 * Returns the genesis allocations for the standard contracts that Ethereum's tools expect at fixed addresses: the CREATE2
 * deployer and Multicall3.
 */
export function standardContracts(): Readonly<Record<Hex, { readonly code: Hex }>> {
  return {
    "0x4e59b44847b379578588920ca78fbf26c0b4956c": { code: readArtifact("Create2Deployer").deployedBytecode },
    "0xca11bde05977b3631167028862be2a173976ca11": { code: readArtifact("Multicall3").deployedBytecode },
  };
}

export interface ContractError {
  readonly name: string;
  /** The error with its values, such as `Expired(since 1700000000)`. */
  readonly text: string;
  readonly values: readonly AbiValue[];
}

const VALUE_CHARS_MAX = 200;

/** Decodes the data of a revert as one of the contract's errors. Returns undefined if the data is not an error of this ABI. */
export function errorIn(abi: Artifact["abi"], data: Hex | undefined): ContractError | undefined {
  for (const { inputs = [], name = "", type } of abi) {
    const types = `(${inputs.map((input) => input.type).join(",")})`;
    if (type !== "error" || !data?.startsWith(hashSignature(name + types).slice(0, 10))) continue;
    const values = unlessRefused(() => decodeAbi<AbiValue[]>(types, fromHex(data).subarray(4))) ?? [];
    const texts = values.map((value, at) => `${inputs[at]!.name} ${`${value}`.slice(0, VALUE_CHARS_MAX)}`);
    return { name, text: `${name}(${texts.join(", ")})`, values };
  }
  return undefined;
}
