// The traces and simulations that need the most memory or time, at a real replica.
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { text } from "node:stream/consumers";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { request, rpcWithRetries } from "./rpc.ts";
import { COUNTER, ledgerOf, Wallet } from "./wallet.ts";

const TARGET = `0x${"aa".repeat(20)}`;
const CALL = { to: TARGET };
const CALLS = { tracer: "callTracer", tracerConfig: { withLog: true } };

type Query = readonly [method: string, ...parameters: readonly unknown[]];

const overridesOf = (code: string) => ({ [TARGET]: { code } });
const trace = (code: string, options: object): Query => [
  "debug_traceCall",
  CALL,
  "latest",
  { ...options, stateOverrides: overridesOf(code) },
];
function simulate(code: string, count: number): Query {
  const blockOverrides = { gasLimit: "0xffffffffffff" };
  const block = { blockOverrides, stateOverrides: overridesOf(code), calls: new Array(count).fill(CALL) };
  return ["eth_simulateV1", { blockStateCalls: [block] }];
}

const WORST_QUERIES: Readonly<Record<string, Query>> = {
  "many opcodes": trace("0x5b5f56", { disableStack: true }),
  "a full stack": trace(`0x${"5f19".repeat(1000)}5b6107d056`, {}),
  "a stack of zeros": trace(`0x${"5f".repeat(1000)}5b6103e856`, {}),
  "a large memory": trace("0x5f620100005260015b600856", { enableMemory: true }),
  "many slots": trace("0x5b5a54505f56", { disableStack: true }),
  "many calls": trace("0x5b5f5f5f5f335afa505f56", CALLS),
  "large inputs": trace("0x5b5f5f621000005f335afa505f56", CALLS),
  "deep calls": trace("0x5b5f5f5f5f5f305af1505f56", CALLS),
  "many logs": trace("0x614e205b5f5fa0600190038060035700", CALLS),
  "a long access list": ["eth_createAccessList", CALL, "latest", overridesOf("0x5b5a54505f56")],
  "simulated logs": simulate("0x614e205b5f5fa0600190038060035700", 10),
  "simulated outputs": simulate("0x621000005ff3", 7),
  "simulated slots": simulate("0x5b5f54600101805f558055620100005a115f5700", 1000),
  "simulated contracts": simulate(`0x646160005ff35f52${"6005601b5ff0".repeat(3)}00`, 1000),
};

/**
 * Sends a JSON-RPC request on a new connection. Connections are not reused, because a busy replica may act late on the idle
 * timeout of a connection, and close it when the next request has already been sent on it.
 */
async function ask(url: string, body: object): Promise<string> {
  const sent = httpRequest(`${url}/eth`, {
    method: "POST",
    agent: false,
    headers: { "content-type": "application/json" },
  });
  const [response] = await once(sent.end(JSON.stringify(body)), "response");
  return await text(response);
}

it("no trace and no simulation ends a replica with a heap of 512 MB", { timeout: 900_000 }, async () => {
  const alice = new Wallet(1);
  const nodeFlags = ["--max-old-space-size=512"];
  const url = (
    await startProcessCluster({ replicas: 1, durability: "memory", ledger: ledgerOf([alice]), nodeFlags })
  ).httpUrl(0);
  for (const [name, [method, ...parameters]] of Object.entries(WORST_QUERIES)) {
    const answer = await ask(url, request(method, parameters));
    expect(answer.slice(0, 200), name).toMatch(/"result"|exceeds|allocates more than|intrinsic gas/);
  }
  expect((await rpcWithRetries(url, "eth_sendRawTransactionSync", alice.sign({ to: COUNTER }).raw)).status).toBe("0x1");
});
