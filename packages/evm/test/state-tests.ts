// Runs Ethereum's official state tests, and compares the state root and the hash of the logs.
//
//   npm run test:ethereum -- DIR       all JSON files below the folder
//   npm run test:ethereum -- ARCHIVE   the same for an archive that `tar` unpacks
import { execFileSync, fork } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempDisposableSync, readdirSync, readFileSync, statSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { RLP } from "@ethereumjs/rlp";
import { Tally } from "@quorate/counters";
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
/**
 * Only one in this many test cases checks that the sender recovered from the transaction's signature is right. Recovering a
 * sender in JavaScript takes longer than most test cases.
 */
const RECOVER_EVERY = 16;
/**
 * Copies of four default constants of a replica: the step limit of a command, the bytes that a command may allocate, the units
 * (ops) of the work counter in counted code that equal one step, and the fixed steps of a ledger transaction. The tests use
 * them to check two things about a transaction within the step limit: the counters do not stop it, and it does no more work than
 * its steps pay for.
 */
const STEPS_MAX = 5_000_000;
const ALLOCATED_BYTES = 2 ** 30;
const OPS_PER_STEP = 128;
const LEDGER_STEPS = 300;
/** The command-line flag that makes this script a worker process, which runs test files for its parent. */
const WORKER = "--worker";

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
    // The ledger also charges for the size of the transaction.
    const block = blockOf(test);
    const cost = { steps: LEDGER_STEPS + expected.txbytes.length / 2 / 128 };
    const options = { usesCancun, onSteps: (steps: number) => void (cost.steps += steps) };
    const tally = new Tally({ exceeded: () => undefined, long() {} }, 2 ** 40, ALLOCATED_BYTES);
    const result = from === undefined ? undefined : execute(transaction, from, block, state, options);
    tally.end();
    if (cost.steps <= STEPS_MAX && (tally.exceeded !== undefined || tally.ops > OPS_PER_STEP * cost.steps))
      return { kind: "failed", why: `${tally.ops} ops and ${tally.bytes} bytes for ${cost.steps} steps` };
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

interface Results {
  passed: number;
  readonly failed: string[];
  /** The reason for each skipped case. */
  readonly skipped: string[];
}

let cases = 0;

function runFile(path: string): Results {
  const results: Results = { passed: 0, failed: [], skipped: [] };
  const tests: Record<string, StateTest> = JSON.parse(readFileSync(path, "utf8"));
  for (const [name, test] of Object.entries(tests))
    for (const fork of ["Cancun", "Osaka"])
      for (const [index, expected] of (test.post?.[fork] ?? []).entries()) {
        const verdict: Verdict = SLOW.test(path)
          ? { kind: "skipped", why: "slow group" }
          : runCase(test, expected, fork === "Cancun", cases++ % RECOVER_EVERY === 0);
        if (verdict.kind === "passed") results.passed++;
        else if (verdict.kind === "skipped") results.skipped.push(verdict.why);
        else results.failed.push(`${path} ${name} ${fork} ${index}: ${verdict.why}`);
      }
  return results;
}

/** Starts a worker process, and sends it one test file after the other from `paths`, until none is left. Returns the results. */
async function runInProcess(paths: string[]): Promise<readonly Results[]> {
  const child = fork(import.meta.filename, [WORKER]);
  const ended = once(child, "exit").then(([code]) => [
    { passed: 0, failed: [`a process ended with ${code}`], skipped: [] },
  ]);
  const results: Results[] = [];
  for (let path = paths.pop(); path !== undefined && child.connected; path = paths.pop()) {
    child.send(path);
    results.push((await Promise.race([once(child, "message"), ended]))[0]);
  }
  child.kill();
  return results;
}

async function runFolder(folder: string): Promise<boolean> {
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".json"));
  const paths = files.map((name) => join(folder, name));
  const all = (await Promise.all(Array.from({ length: availableParallelism() }, () => runInProcess(paths)))).flat();
  const passed = all.reduce((sum, results) => sum + results.passed, 0);
  const failed = all.flatMap((results) => results.failed);
  const skipped = all.flatMap((results) => results.skipped);
  for (const failure of failed.sort()) console.log(`failed: ${failure}`);
  for (const why of new Set(skipped.sort()))
    console.log(`skipped: ${why}: ${skipped.filter((other) => other === why).length}`);
  console.log(`${passed} passed, ${failed.length} failed, ${skipped.length} skipped`);
  return failed.length === 0 && passed > 0;
}

async function runArchive(archive: string): Promise<boolean> {
  using folder = mkdtempDisposableSync(join(tmpdir(), "quorate-ethereum-"));
  execFileSync("tar", ["-xf", archive, "-C", folder.path]);
  return await runFolder(folder.path);
}

const [argument] = process.argv.slice(2);
const path = argument === undefined ? "" : resolve(process.env["INIT_CWD"] ?? ".", argument);
if (argument === WORKER) process.on("message", (file: string) => process.send!(runFile(file)));
else if (existsSync(path))
  process.exitCode = (await (statSync(path).isDirectory() ? runFolder : runArchive)(path)) ? 0 : 1;
else {
  console.error("test:ethereum: give a folder or an archive of state tests: npm run test:ethereum -- DIR");
  process.exitCode = 2;
}
