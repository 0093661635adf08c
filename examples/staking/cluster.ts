// Starts the cluster as `npm start` does, and connects viem to all its replicas.
import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { DEVELOPMENT_MNEMONIC } from "@quorate/ledger";
import {
  type Abi,
  type Address,
  createWalletClient,
  encodeDeployData,
  encodeFunctionData,
  fallback,
  type Hex,
  http,
  keccak256,
  parseGwei,
  publicActions,
} from "viem";
import { type HDAccount, mnemonicToAccount } from "viem/accounts";
import { localhost } from "viem/chains";

export interface Artifact {
  readonly abi: Abi;
  readonly bytecode: Hex;
}

export interface Contract {
  readonly abi: Abi;
  readonly address: Address;
}

export const artifact = (path: string): Artifact =>
  JSON.parse(readFileSync(new URL(import.meta.resolve(path)), "utf8"));

/** Account i has bonded for the replica r(i + 1). The last three have no stake. */
export const accounts = Array.from({ length: 10 }, (_, addressIndex) =>
  mnemonicToAccount(DEVELOPMENT_MNEMONIC, { addressIndex }),
);

const quorate = [fileURLToPath(new URL("../../scripts/ensure.mjs", import.meta.url)), "quorate"];
const flags = [
  "--ledger",
  "--candidates",
  "7",
  "--no-restart",
  "--json",
  "--port-offset",
  `${10 * randomInt(1000, 2000)}`,
];
const child = spawn(process.execPath, [...quorate, "local", ...flags, "--for", "900"], {
  stdio: ["ignore", "pipe", "inherit"],
});
const closed = once(child, "close");
const [line] = await once(createInterface({ input: child.stdout }), "line");
const started: { directory: string; members: { name: string; pid: number; http: string }[]; error?: object } =
  JSON.parse(line);
if (started.error !== undefined) process.exit(1);

export const { directory, members } = started;
export const urls = members.map(({ http }) => `http://${http}/eth`);
export const client = createWalletClient({
  chain: localhost,
  transport: fallback(urls.map((url) => http(url))),
}).extend(publicActions);

export async function stop(): Promise<void> {
  child.kill();
  await closed;
}

/** Repeats a step until it returns a value. A request can fail while its replica gets or loses a seat. */
export async function until<Value>(what: string, step: () => Promise<Value | false>): Promise<Value> {
  let cause: unknown;
  for (const end = Date.now() + 180_000; Date.now() < end; await pause(200)) {
    const value = await step().catch((error: unknown) => {
      cause = error;
      return false as const;
    });
    if (value !== false) return value;
  }
  throw new Error(`still waiting for ${what}`, { cause });
}

const PRICE = parseGwei("2");

/** It is safe to send the same transaction again, to any replica. */
export async function send(account: HDAccount, call: { to?: Address; data?: Hex; value?: bigint }) {
  const nonce = await until("a nonce", () => client.getTransactionCount(account));
  const fees = { gas: 12_000_000n, maxFeePerGas: PRICE, maxPriorityFeePerGas: PRICE };
  const serializedTransaction = await account.signTransaction({ ...call, ...fees, nonce, chainId: localhost.id });
  await until("a transaction", () => client.sendRawTransaction({ serializedTransaction }));
  const receipt = await until("a receipt", () =>
    client.getTransactionReceipt({ hash: keccak256(serializedTransaction) }),
  );
  if (receipt.status !== "success") throw new Error(`the transaction ${receipt.transactionHash} has failed`);
  return receipt;
}

export const callOf = ({ abi, address }: Contract, functionName: string, ...args: unknown[]) => {
  return { to: address, data: encodeFunctionData({ abi, functionName, args }) };
};

export const read = <Value>(contract: Contract, functionName: string, ...args: unknown[]): Promise<Value> =>
  until(functionName, () => client.readContract({ ...contract, functionName, args }) as Promise<Value>);

export async function deploy({ abi, bytecode }: Artifact, ...args: unknown[]): Promise<Contract> {
  const { contractAddress } = await send(accounts[0]!, { data: encodeDeployData({ abi, bytecode, args }) });
  return { abi, address: contractAddress! };
}
