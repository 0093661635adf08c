// Follows "Move to a new bridge" of docs/bridge.md after `quorate recover`, with real processes, and counts the tokens.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { type AbiValue, type Address, createdAddress, encodeAbi, encodeCall, type Hex, toHex } from "@quorate/evm";
import { freePorts, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { artifactOf } from "../contracts/compile.ts";
import { AWAY, addressOn, DAY, HOME, TOKEN } from "./module/contracts/world.ts";
import { rpcWithRetries as rpc } from "./rpc.ts";
import { type Fields, Wallet, word } from "./wallet.ts";

const WAIT_MS = 240_000;
const OWNER = 1;
const RELAYER = 2;
const owner = new Wallet(OWNER);

function startLedger(chainId: number, replicas: number) {
  const candidates = Array.from({ length: replicas }, (_, at) => {
    return { name: `r${at + 1}`, account: new Wallet(10 + at).address, amount: `${10n ** 18n}` };
  });
  const ledger = { chainId, stake: { owner: owner.address, candidates } };
  return startProcessCluster({ replicas, byzantine: Math.floor(replicas / 4), ledger, readyMs: WAIT_MS });
}

async function quorate(...args: readonly string[]): Promise<string> {
  const [node = "", command = ""] = await quorateCommand();
  return (await promisify(execFile)(node, [command, ...args], { env: { QUORATE_ACCOUNT_KEY: word(OWNER) } })).stdout;
}

async function startInBackground(...args: readonly string[]) {
  const env = { QUORATE_ACCOUNT_KEY: word(RELAYER) };
  return startProcess([...(await quorateCommand()), ...args], { env, stdio: "ignore" });
}

const nonceAt = async (url: string) => Number(await rpc(url, "eth_getTransactionCount", owner.address, "latest"));

async function transact(url: string, fields: Fields) {
  const chainId = Number(await rpc(url, "eth_chainId"));
  const nonce = await nonceAt(url);
  const { hash, raw } = owner.sign({ ...fields, chainId, nonce, gas: 10_000_000 });
  await rpc(url, "eth_sendRawTransaction", raw);
  const receiptOf = () => rpc(url, "eth_getTransactionReceipt", hash);
  await waitUntil(async () => (await receiptOf()) !== null, "a receipt", WAIT_MS);
  return await receiptOf();
}

async function deploy(url: string, { bytecode }: { bytecode: Hex }, types: string, ...values: AbiValue[]) {
  const data = bytecode + toHex(encodeAbi(types, values)).slice(2);
  return (await transact(url, { data })).contractAddress as Address;
}

/** Calls a contract in a transaction. Returns `ok`, or the data of the revert. */
async function call(url: string, to: Address, signature: string, ...values: AbiValue[]): Promise<string> {
  const { failure, revertReason } = await transact(url, { to, data: toHex(encodeCall(signature, values)) });
  return failure === undefined ? "ok" : revertReason;
}

const view = async (url: string, to: Address, signature: string, ...values: AbiValue[]) =>
  Number(await rpc(url, "eth_call", { to, data: toHex(encodeCall(signature, values)) }, "latest"));

async function deployBridge(a: string, b: string) {
  const { ends } = JSON.parse(await quorate("bridge", "deploy", a, b, "--json"));
  const gateways: [Address, Address] = [ends[0].gateway, ends[1].gateway];
  return { gateways, relayer: await startInBackground("bridge", "relay", a, b, "--gateways", gateways.join()) };
}

it("after recover from a survivor that lacks a deposit, the runbook backs all tokens of a new bridge", {
  timeout: 1_800_000,
}, async () => {
  const [home, away] = await Promise.all([startLedger(HOME, 4), startLedger(AWAY, 1)]);
  const old = home.httpUrl(1);
  const b = away.httpUrl(0);
  const first = await deployBridge(old, b);
  const token = await deploy(old, TOKEN, "()");
  const bridged = createdAddress(owner.address, BigInt(await nonceAt(b)));
  const types = "address,address,uint256,uint256)";
  const vault = await deploy(
    old,
    artifactOf("TokenVault"),
    `(address,${types}`,
    token,
    first.gateways[0],
    bridged,
    1e6,
    DAY,
  );
  await deploy(b, artifactOf("BridgedToken"), `(string,string,${types}`, "T", "T", first.gateways[1], vault, 1e6, DAY);
  const send = (url: string, amount: number) => {
    const [end, to] = url === b ? [bridged, HOME] : [vault, AWAY];
    return call(url, end, "crosschainTransfer(bytes,uint256)", addressOn(to, owner.address), amount);
  };
  const reaches = (value: number, ...read: Parameters<typeof view>) =>
    waitUntil(async () => (await view(...read)) === value, `${read[2]} to be ${value}`, WAIT_MS);
  await call(old, token, "approve(address,uint256)", vault, 1e9);
  await send(old, 1000);
  await reaches(1000, home.httpUrl(0), vault, "backing()");
  await home.stop(0);
  await send(old, 100);
  await reaches(1100, b, bridged, "totalSupply()");
  await Promise.all([1, 2, 3].map((index) => home.kill(index)));

  const directory = join(temporaryDirectory("recover"), "recovered");
  await quorate("recover", "apply", "--config", join(home.directoryOf(0), "quorate.yaml"), "--dir", directory);
  const [port] = await freePorts(1);
  const flags = ["--http-listen", `127.0.0.1:${port}`, "--redis-listen", "off"];
  await startInBackground("start", "--config", join(directory, "quorate.yaml"), ...flags);
  const a = `http://127.0.0.1:${port}`;
  await waitUntil(() => rpc(a, "quorate_getTerm").then(Boolean, () => false), "the new cluster", WAIT_MS);
  expect([await send(a, 1), await send(b, 30)]).toEqual([toHex(encodeCall("Closed()")), "ok"]);

  const urls = [a, b];
  const ends = [vault, bridged];
  for (const [at, url] of urls.entries()) expect(await call(url, first.gateways[at]!, "close()")).toBe("ok");
  first.relayer.kill("SIGKILL");
  const reconcile = (...more: string[]) => quorate("bridge", "reconcile", a, b, "--vault", vault, ...more);
  expect(await reconcile()).toMatch(
    /^locked 1000, minted 1070, shortfall 100\n.*lost +1337 .* 100\n *unsettled +1338 .* 30\n/s,
  );
  await call(a, token, "transfer(address,uint256)", vault, 100);
  const { gateways } = await deployBridge(a, b);
  for (const [at, url] of urls.entries())
    expect(await call(url, ends[at]!, "moveTo(address)", gateways[at]!)).toBe("ok");
  await reaches(1, b, bridged, "isReady()");
  expect(await reconcile("--resend")).toContain("Sent again: 1.");
  await reaches(1070, a, token, "balanceOf(address)", vault);

  await send(a, 5);
  await reaches(1075, b, bridged, "totalSupply()");
  expect(JSON.parse(await reconcile("--json"))).toMatchObject({ locked: "1075", minted: "1075", unsettled: [] });
});
