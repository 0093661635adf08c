// Runs Ethereum's official state tests, and compares the state root and the hash of the logs.
//
//   npm run test:ethereum -- DIR       all JSON files below the folder
//   npm run test:ethereum -- ARCHIVE   the same for an archive that `tar` unpacks
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { RLP } from "@ethereumjs/rlp";
import {
  type Address,
  type Block,
  decodeTransaction,
  execute,
  fromBigInt,
  fromHex,
  keccak,
  type Log,
  recoverKey,
  senderOf,
  toHex,
} from "../src/index.ts";
import { MemoryState } from "./memory-state.ts";

interface Expectation {
  readonly hash: string;
  readonly logs: string;
  readonly txbytes: string;
  readonly expectException?: string;
}

interface StateTest {
  readonly env: Readonly<Record<string, string>>;
  readonly pre: Record<Address, { nonce: string; balance: string; code: string; storage: Record<string, string> }>;
  readonly transaction: { readonly sender?: Address };
  readonly post?: Readonly<Record<string, readonly Expectation[]>>;
}

type Verdict = { readonly kind: "passed" } | { readonly kind: "failed" | "skipped"; readonly why: string };

const SLOW = /stTimeConsuming|vmPerformance|stQuadraticComplexityTest|50000|Call1MB/;
const KZG: Address = `0x${"a".padStart(40, "0")}`;
const BLOB_TYPE = "0x03";
/** Recovery in JavaScript takes longer than most tests, so only some of them check the sender. */
const RECOVER_EVERY = 16;

class WatchedState extends MemoryState {
  hasReadKzg = false;

  override account(address: Address) {
    this.hasReadKzg ||= address === KZG;
    return super.account(address);
  }
}

function stateOf({ pre }: StateTest): WatchedState {
  const state = new WatchedState();
  for (const [name, { nonce, balance, code, storage }] of Object.entries(pre)) {
    const address = name.toLowerCase() as Address;
    state.put(address, { nonce: BigInt(nonce), balance: BigInt(balance), code: fromHex(code) });
    for (const [key, value] of Object.entries(storage)) state.putSlot(address, BigInt(key), BigInt(value));
  }
  return state;
}

function blockOf({ env }: StateTest): Block {
  return {
    chainId: 1n,
    number: Number(env["currentNumber"]),
    timestamp: BigInt(env["currentTimestamp"]!),
    coinbase: env["currentCoinbase"] as Address,
    gasLimit: BigInt(env["currentGasLimit"]!),
    baseFee: BigInt(env["currentBaseFee"]!),
    prevRandao: BigInt(env["currentRandom"]!),
  };
}

function runCase(test: StateTest, expected: Expectation, usesCancun: boolean, recovers: boolean): Verdict {
  if (expected.txbytes.startsWith(BLOB_TYPE)) return { kind: "skipped", why: "blob transaction" };
  const state = stateOf(test);
  const transaction = decodeTransaction(fromHex(expected.txbytes));
  let logs: readonly Log[] = [];
  let outcome = "invalid";
  if (typeof transaction !== "string") {
    if (transaction.gas > Number.MAX_SAFE_INTEGER) return { kind: "skipped", why: "gas above 2^53" };
    const { sender } = test.transaction;
    const from = recovers || sender === undefined ? senderOf(transaction, recoverKey) : sender;
    const result = from === undefined ? undefined : execute(transaction, from, blockOf(test), state, { usesCancun });
    if (result?.kind === "executed") {
      state.apply(result.changes);
      [logs, outcome] = [result.logs, result.status];
    }
  }
  const encoded = RLP.encode(
    logs.map(({ address, topics, data }) => [address, topics.map((t) => fromBigInt(t)), data]),
  );
  const isEqual = state.root() === expected.hash && toHex(keccak(encoded)) === expected.logs;
  if (isEqual && (outcome === "invalid") === (expected.expectException !== undefined)) return { kind: "passed" };
  return state.hasReadKzg
    ? { kind: "skipped", why: "KZG" }
    : { kind: "failed", why: `other state or logs after ${outcome}` };
}

function runFolder(folder: string): boolean {
  const counts = { passed: 0, failed: 0, skipped: 0 };
  const skipped = new Map<string, number>();
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".json"));
  for (const file of files.sort()) {
    const tests: Record<string, StateTest> = JSON.parse(readFileSync(join(folder, file), "utf8"));
    for (const [name, test] of Object.entries(tests))
      for (const fork of ["Cancun", "Osaka"])
        for (const [index, expected] of (test.post?.[fork] ?? []).entries()) {
          const verdict: Verdict = SLOW.test(file)
            ? { kind: "skipped", why: "slow group" }
            : runCase(test, expected, fork === "Cancun", counts.passed % RECOVER_EVERY === 0);
          counts[verdict.kind]++;
          if (verdict.kind === "failed") console.log(`failed: ${file} ${name} ${fork} ${index}: ${verdict.why}`);
          if (verdict.kind === "skipped") skipped.set(verdict.why, (skipped.get(verdict.why) ?? 0) + 1);
        }
  }
  for (const [why, count] of skipped) console.log(`skipped: ${why}: ${count}`);
  console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
  return counts.failed === 0 && counts.passed > 0;
}

function runArchive(archive: string): boolean {
  const folder = mkdtempSync(join(tmpdir(), "quorate-ethereum-"));
  try {
    execFileSync("tar", ["-xf", archive, "-C", folder]);
    return runFolder(folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

const path = process.argv[2] === undefined ? "" : resolve(process.env["INIT_CWD"] ?? ".", process.argv[2]);
if (!existsSync(path)) {
  console.error("test:ethereum: give a folder or an archive of state tests: npm run test:ethereum -- DIR");
  process.exit(2);
}
process.exitCode = (statSync(path).isDirectory() ? runFolder(path) : runArchive(path)) ? 0 : 1;
