// Signed ERC-20 transfers and swaps through JSON-RPC on four Byzantine-tolerant replicas. Each client waits for its receipt. They
// are compared with SET on the same replicas, and with unsigned writes to four validators of CometBFT.
//
// The clients spread over all members, which hides the rate limit of a member. So further loads use only one URL.
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { tokenCreationCode } from "../../services/ledger/test/programs/token.ts";
import { request } from "../../services/ledger/test/rpc.ts";
import { type Fields, ledgerOf, Wallet, word } from "../../services/ledger/test/wallet.ts";
import { buildCometBft, COMETBFT_VERSION, startCometBft } from "../cluster/cometbft.ts";
import { medianOf } from "../cluster/median.ts";
import { runLoad } from "./compare.ts";
import { RpcClient } from "./rpc-client.ts";
import { pidsOf, type Running, startQuorate, startSystem } from "./systems.ts";
import { type Figures, inScope, inTurns, withCpu } from "./turns.ts";
import { openPool } from "./uniswap.ts";

const MEMBERS = 4;
const CLIENTS = 64;
/** With batches of this size, the clients have 1,024 transactions in flight. */
const BATCH = 16;
/**
 * The most calls of all clients together in one run. They are signed in advance, so that the load generator leaves the CPU to
 * the members. A client that has sent all of its requests stops early.
 */
const REQUESTS = 12_288;
const REQUESTS_OF_CLIENT_MAX = 1000;
const TRANSFER = "0xa9059cbb";

interface Cluster extends Running {
  /** The URL path of the cluster's JSON-RPC endpoint. */
  readonly path: string;
}

interface Load {
  readonly name: string;
  readonly hasJit: boolean;
  run(clients: number, ms: number): Promise<Figures>;
}

export function benchLedger(runs: number): Promise<Findings> {
  const cometBft = buildCometBft();
  return inScope(async () => {
    const wallets = Array.from({ length: CLIENTS }, (_, at) => new Wallet(at + 1));
    const own = { ...(await startQuorate(MEMBERS, 1, { ledger: ledgerOf(wallets) })), path: "/eth" };
    const kinds = [
      ["ERC-20 transfer", await openToken(own, wallets)],
      ["swap in Uniswap v2", await openPool(urlOf(own), wallets)],
    ] as const;
    const loadsOf = (suffix: string, shape: Shape): readonly Load[] =>
      kinds.map(([name, fieldsOf]) => transactions(name + suffix, own, wallets, fieldsOf, shape));
    const spread = loadsOf("", {});
    const others = [...loadsOf(", one URL", { urls: 1 }), ...loadsOf(`, batches of ${BATCH}`, { batch: BATCH })];
    const peer = { ...(await startSystem(MEMBERS, (network) => startCometBft(cometBft, network))), path: "/" };
    const rows = [
      ...(await rowsOf([sets(own), ...spread, ...others, unsignedWrites(peer)], CLIENTS, runs)),
      ...(await rowsOf([spread[0]!, unsignedWrites(peer)], 1, runs)),
    ];
    return { tables: { "": rows }, notes: [`CometBFT ${COMETBFT_VERSION}`] };
  });
}

async function rowsOf(loads: readonly Load[], clients: number, runs: number): Promise<object[]> {
  console.error(`${clients} clients: ${loads.map(({ name }) => name).join("; ")}`);
  const contenders = loads.map(({ hasJit, run }) => ({ hasJit, run: (ms: number) => run(clients, ms) }));
  return (await inTurns(contenders, runs)).map(({ cpu, median, perSecond }, at) => ({
    load: loads[at]!.name,
    clients,
    "per second": Math.round(perSecond!),
    "median ms": median,
    "CPU µs": Math.round(cpu!),
  }));
}

function sets(cluster: Cluster): Load {
  const targets = cluster.network.members.map(({ redis }) => redis);
  const load = { protocol: "redis", targets, pipeline: 1, operation: "write", warmUpMs: 0 } as const;
  return {
    name: "`SET`",
    hasJit: true,
    run: (connections, ms) =>
      withCpu(pidsOf(cluster), async () => ({ ...(await runLoad({ ...load, connections, ms })) })),
  };
}

function urlOf({ network }: Cluster): string {
  const { host, port } = network.members[0]!.http;
  return `http://${host}:${port}`;
}

const clientOf = ({ network, path }: Cluster, at = 0): RpcClient =>
  new RpcClient(network.members[at % network.members.length]!.http, path);

/** Returns the fields of a wallet's transaction, which has the position `at` among those of a run. */
type FieldsOf = (wallet: Wallet, at: number) => Fields;

/** Deploys a token that all wallets hold. Returns a function that gives the transaction fields of a transfer. */
async function openToken(cluster: Cluster, wallets: readonly Wallet[]): Promise<FieldsOf> {
  const data = tokenCreationCode(wallets.map(({ address }) => address));
  const client = clientOf(cluster);
  const { raw } = wallets[0]!.sign({ data, gas: 10_000_000 });
  const { contractAddress: to } = await client.call("eth_sendRawTransactionSync", raw);
  client.close();
  return (_, at) => ({ to, data: TRANSFER + word(at + 1).slice(2) + word(1).slice(2) });
}

function transactions(
  name: string,
  cluster: Cluster,
  wallets: readonly Wallet[],
  fieldsOf: FieldsOf,
  shape: Shape,
): Load {
  const calls: Calls = {
    ...shape,
    success: /"status":"0x1"/g,
    requestOf(client, at) {
      const wallet = wallets[client]!;
      const { raw } = wallet.sign({ ...fieldsOf(wallet, at), nonce: wallet.nonce + at });
      return request("eth_sendRawTransactionSync", [raw]);
    },
    answered: (client) => void wallets[client]!.nonce++,
  };
  return { name, hasJit: true, run: (clients, ms) => measureCalls(cluster, calls, clients, ms) };
}

function unsignedWrites(cluster: Cluster): Load {
  // CometBFT refuses a transaction that it has seen before, so each value is new.
  const requestOf = (client: number): object => ({
    ...request("broadcast_tx_commit"),
    params: { tx: btoa(`key${client}=${crypto.randomUUID().padStart(100, "0")}`) },
  });
  const calls = { success: /"tx_result":\{"code":0.*"height":"[1-9]/g, requestOf };
  return { name: "CometBFT", hasJit: false, run: (clients, ms) => measureCalls(cluster, calls, clients, ms) };
}

interface Shape {
  /** The number of members that get requests. Default: all. */
  readonly urls?: number;
  /** The number of calls in one request. Default: 1. */
  readonly batch?: number;
}

interface Calls extends Shape {
  /** The global pattern that an answer matches once for each successful call. Any other answer aborts the benchmark. */
  readonly success: RegExp;
  requestOf(client: number, at: number): object;
  answered?(client: number): void;
}

/** Measures JSON-RPC calls in a closed loop, in which each client sends one request after the other. */
function measureCalls(cluster: Cluster, calls: Calls, clients: number, ms: number): Promise<Figures> {
  const { batch = 1, urls = MEMBERS } = calls;
  const length = Math.min(REQUESTS / clients, REQUESTS_OF_CLIENT_MAX) / batch;
  const bodies = Array.from({ length: clients }, (_, client) =>
    Array.from({ length }, (_, nth) => {
      const requests = Array.from({ length: batch }, (_, at) => calls.requestOf(client, nth * batch + at));
      return JSON.stringify(batch === 1 ? requests[0] : requests);
    }),
  );
  return withCpu(pidsOf(cluster), async () => {
    const start = performance.now();
    const latencies: number[] = [];
    const send = async (own: readonly string[], at: number): Promise<void> => {
      const client = clientOf(cluster, at % urls);
      for (const body of own) {
        const sentAt = performance.now();
        if (sentAt > start + ms) break;
        const answer = await client.post(body);
        if (answer.match(calls.success)?.length !== batch) throw new Error(`a request failed: ${answer}`);
        for (let left = batch; left > 0; left--) calls.answered?.(at);
        latencies.push(performance.now() - sentAt);
      }
      client.close();
    };
    await Promise.all(bodies.map(send));
    const count = batch * latencies.length;
    return { count, perSecond: (1000 * count) / (performance.now() - start), median: medianOf(latencies) };
  });
}
