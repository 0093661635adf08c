// Compiles the contracts into `../artifacts`, unless the files there come from the same sources.
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";

export interface Artifact {
  readonly abi: readonly object[];
  readonly bytecode: `0x${string}`;
  readonly deployedBytecode: `0x${string}`;
}

interface Problem {
  readonly severity: string;
  readonly errorCode: string;
  readonly formattedMessage: string;
}

const require = createRequire(import.meta.url);
const HERE = import.meta.dirname;
const ARTIFACTS = join(HERE, "..", "artifacts");
/** The folder for the compiled contracts of tests and examples, which no release contains. */
const CACHE = join(HERE, "node_modules", ".cache");
const NAMES = ["Validators", "Governance", "LightClient", "Gateway", "TokenVault", "BridgedToken", "MedianOracle"];

/**
 * The third-party contracts that Ethereum's tools expect, given as their creation bytecode. The constructor of each one only
 * returns the rest of that bytecode, so the deployed code is the part from the byte offset `start` on.
 */
const PUBLISHED: Record<string, () => { bytecode: `0x${string}`; start: number }> = {
  Multicall3: () => ({
    bytecode: require(join(HERE, "node_modules/viem/_cjs/constants/contracts.js")).multicall3Bytecode,
    start: 32,
  }),
  // Safe's factory is a copy of the CREATE2 deployer at another address.
  Create2Deployer() {
    const { transaction } = require("@safe-global/safe-singleton-factory/artifacts/1/deployment.json");
    return { bytecode: require("viem").parseTransaction(transaction).data, start: 14 };
  },
};

function published(name: string): Artifact {
  const { bytecode, start } = PUBLISHED[name]!();
  return { abi: [], bytecode, deployedBytecode: `0x${bytecode.slice(2 + 2 * start)}` };
}

const read = (path: string): string => readFileSync(path, "utf8");

/** Compiles the contract `name` from Solidity source, which may import the files of this folder and of OpenZeppelin. */
function compile(name: string, content: string): Artifact {
  const file = `${name}.sol`;
  const outputSelection = { [file]: { [name]: ["abi", "evm.bytecode.object", "evm.deployedBytecode.object"] } };
  const settings = { optimizer: { enabled: true }, evmVersion: "osaka", outputSelection };
  const input = JSON.stringify({ language: "Solidity", sources: { [file]: { content } }, settings });
  const find = (path: string) => ({ contents: read(path.startsWith("@") ? require.resolve(path) : join(HERE, path)) });
  const { contracts, errors = [] } = JSON.parse(require("solc").compile(input, { import: find }));
  // A contract above the limit of 24,576 bytes is only a warning.
  const problems = (errors as Problem[]).filter(
    ({ severity, errorCode }) => severity === "error" || errorCode === "5574",
  );
  if (problems.length > 0) throw new Error(problems.map(({ formattedMessage }) => formattedMessage).join(""));
  const { abi, evm } = contracts[file][name];
  return { abi, bytecode: `0x${evm.bytecode.object}`, deployedBytecode: `0x${evm.deployedBytecode.object}` };
}

/**
 * Returns the compiled form (artifact) of the Solidity contract `name`. The contract is one of this folder or, if `source` is
 * given, is in that source code. The result is cached on disk until the sources change.
 */
export function artifactOf(name: string, source?: string): Artifact {
  const inputs = readdirSync(HERE).filter((file) => /\.(sol|ts|json)$/.test(file));
  const sources = inputs.sort().reduce((hash, file) => hash.update(read(join(HERE, file))), createHash("sha256"));
  const sourceHash = sources.update(source ?? "").digest("hex");
  const path = source === undefined ? join(ARTIFACTS, `${name}.json`) : join(CACHE, `${sourceHash}-${name}.json`);
  const kept = existsSync(path) ? JSON.parse(read(path)) : undefined;
  if (kept?.sourceHash === sourceHash) return kept;
  const isPublished = source === undefined && name in PUBLISHED;
  const made = isPublished ? published(name) : compile(name, source ?? read(join(HERE, `${name}.sol`)));
  const artifact = { ...made, sourceHash };
  mkdirSync(dirname(path), { recursive: true });
  // Write atomically, because another process may read the file meanwhile.
  writeFileSync(`${path}.${process.pid}`, JSON.stringify(artifact));
  renameSync(`${path}.${process.pid}`, path);
  return artifact;
}

if (import.meta.main)
  for (const name of process.argv.length > 2 ? process.argv.slice(2) : [...NAMES, ...Object.keys(PUBLISHED)])
    artifactOf(name);
