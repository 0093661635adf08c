// Signed ERC-20 transfers through JSON-RPC on four Byzantine-tolerant replicas. Each client waits for its receipt, or until a
// block contains its transaction. They are compared with SET on the same replicas, the same transfers on one geth, and unsigned
// writes to four validators of CometBFT. The loads take turns. Further rows have swaps, and the time of a message to another
// chain.
import { tokenCreationCode } from "../../services/ledger/test/programs/token.ts";
import { request } from "../../services/ledger/test/rpc.ts";
import { type Fields, ledgerOf, Wallet, word } from "../../services/ledger/test/wallet.ts";
import { copyBundle } from "../cluster/bundle.ts";
import { buildCometBft, COMETBFT_VERSION, startCometBft } from "../cluster/cometbft.ts";
import { buildGeth, GETH_VERSION, startGeth } from "../cluster/geth.ts";
import { medianOf } from "../cluster/median.ts";
import { startReplicas } from "../cluster/members.ts";
import { onLoopback } from "../cluster/network.ts";
import { warmUntilSteady } from "../cluster/steady.ts";
import { messageRow } from "./bridge.ts";
import { cpuMicros, measure, type System } from "./compare.ts";
import { BlockFollower, RpcClient } from "./rpc-client.ts";
import { openPool } from "./uniswap.ts";

const MEMBERS = 4;
const CLIENTS = 64;
const MEASURED_MS = 6000;
/**
 * The maximum number of requests of all clients together in one measurement. The requests are built in advance, and divided
 * evenly among the clients. A client that has sent all of its requests stops before the time of the measurement is over.
 */
const REQUESTS = 20_000;
const REQUESTS_OF_CLIENT_MAX = 3000;
const TRANSFER = "0xa9059cbb";
/** The gas price of the transactions for geth, in wei. Geth accepts no free transaction. */
const GETH_PRICE = 2_000_000_000;

interface Cluster extends Pick<System, "members" | "network"> {
  /** The URL path of the cluster's JSON-RPC endpoint. */
  readonly path: string;
}

interface Figures {
  readonly perSecond: number;
  readonly median: number;
  /** The CPU time of all members together, in microseconds per request. */
  readonly cpu: number;
}

interface Load {
  readonly name: string;
  /** Whether the load runs against a single process instead of a cluster of members. */
  readonly isAlone?: boolean;
  /**
   * Runs the load with the given number of clients, and returns the measurements. `running` is the number of members that are up;
   * the clients connect only to these.
   */
  run(running: number, clients: number): Promise<Figures>;
}

const newWallets = (): Wallet[] => Array.from({ length: CLIENTS }, (_, at) => new Wallet(at + 1));

export async function benchLedger(): Promise<object[]> {
  const [cometBft, geth] = [buildCometBft(), buildGeth()];
  const wallets = newWallets();
  const bundle = await copyBundle();
  const clusters: Cluster[] = [];
  const start = async (
    size: number,
    path: string,
    run: (network: Cluster["network"]) => Promise<Cluster["members"]>,
  ) => {
    const network = await onLoopback(size);
    clusters.push({ network, path, members: await run(network) });
    return clusters.at(-1)!;
  };
  try {
    const own = await start(MEMBERS, "/eth", (network) =>
      startReplicas(network, bundle, 1, undefined, { ledger: ledgerOf(wallets) }),
    );
    const [receipts, blocks] = await transfers(own, wallets, 0);
    const swaps = transactions("swap in Uniswap v2", own, wallets, await openPool(urlOf(own), wallets));
    const peers =
      cometBft === undefined
        ? []
        : [unsignedWrites(await start(MEMBERS, "/", (network) => startCometBft(cometBft, network)))];
    const limits =
      geth === undefined ? [] : await gethTransfers(await start(1, "/", (network) => startGeth(geth, network)));
    const all = [sets(own), receipts, blocks, swaps, ...limits, ...peers];
    const rows = await rowsOf(all, MEMBERS, [CLIENTS, 1]);
    for (const { members, network } of clusters)
      if (network.members.length === MEMBERS) await members.kill(MEMBERS - 1);
    rows.push(...(await rowsOf([sets(own), receipts, ...peers], MEMBERS - 1, [CLIENTS, 1])));
    await Promise.all(clusters.splice(0).map(({ members }) => members.close()));
    const empty = Object.fromEntries(Object.keys(rows[0]!).map((column) => [column, ""]));
    return [...rows, { ...empty, ...(await messageRow(bundle)) }];
  } finally {
    await Promise.all(clusters.map(({ members }) => members.close()));
    bundle.remove();
  }
}

/**
 * Measures each load with each number of clients, and returns the table rows. The ratio in a row compares its rate with that of
 * the first load.
 */
async function rowsOf(loads: readonly Load[], running: number, clientCounts: readonly number[]): Promise<object[]> {
  const rows: object[] = [];
  for (const clients of clientCounts) {
    let first: number | undefined;
    for (const { isAlone, name, run } of loads) {
      // Warm up directly before the measurement, because members that were idle for minutes are slow again.
      if (running === MEMBERS && clients === CLIENTS)
        await warmUntilSteady(async () => (await run(running, clients)).cpu);
      else await run(running, clients);
      const { cpu, median, perSecond } = await run(running, clients);
      first ??= perSecond;
      rows.push({
        running: isAlone ? "1 of 1" : `${running} of ${MEMBERS}`,
        clients,
        load: name,
        "per second": Math.round(perSecond),
        "ratio to SET": (perSecond / first).toFixed(2),
        "median ms": median.toFixed(1),
        "CPU µs each": Math.round(cpu),
      });
    }
  }
  return rows;
}

const firstOf = ({ network, ...cluster }: Cluster, count: number): Cluster => ({
  ...cluster,
  network: { ...network, members: network.members.slice(0, count) },
});

const sets = (cluster: Cluster): Load => ({
  name: "`SET`",
  run: (running, connections) =>
    measure(
      { name: "redis", ...firstOf(cluster, running) },
      { connections, pipeline: 1, operation: "write" },
      MEASURED_MS,
    ),
});

function urlOf({ network }: Cluster): string {
  const { host, port } = network.members[0]!.http;
  return `http://${host}:${port}`;
}

const clientOf = ({ network, path }: Cluster, at = 0): RpcClient =>
  new RpcClient(network.members[at % network.members.length]!.http, path);

async function transfers(
  cluster: Cluster,
  wallets: readonly Wallet[],
  price: number,
): Promise<readonly [receipts: Load, blocks: Load]> {
  const data = tokenCreationCode(wallets.map(({ address }) => address));
  const client = clientOf(cluster);
  const { contractAddress: to } = await client.call(
    "eth_sendRawTransactionSync",
    wallets[0]!.sign({ data, gas: 10_000_000, price }).raw,
  );
  client.close();
  const fieldsOf = (_: Wallet, at: number): Fields => ({
    to,
    price,
    data: TRANSFER + word(at + 1).slice(2) + word(1).slice(2),
  });
  return [
    transactions("ERC-20 transfer", cluster, wallets, fieldsOf),
    transactions("the same, following the blocks", cluster, wallets, fieldsOf, true),
  ];
}

async function gethTransfers(cluster: Cluster): Promise<readonly Load[]> {
  const [client, wallets] = [clientOf(cluster), newWallets()];
  const follower = new BlockFollower(clientOf(cluster), 0);
  const [from] = await client.call("eth_accounts");
  for (const { address: to } of wallets)
    await follower.see(await client.call("eth_sendTransaction", { from, to, value: `0x${(10n ** 24n).toString(16)}` }));
  client.close();
  await follower.close();
  const loads = await transfers(cluster, wallets, GETH_PRICE);
  return loads.map(({ name, run }) => ({ name: `geth ${GETH_VERSION}: ${name}`, isAlone: true, run }));
}

function transactions(
  name: string,
  cluster: Cluster,
  wallets: readonly Wallet[],
  fieldsOf: (wallet: Wallet, at: number) => Fields,
  follows = false,
): Load {
  const requestOf = (client: number, at: number): object => {
    const wallet = wallets[client]!;
    return request(follows ? "eth_sendRawTransaction" : "eth_sendRawTransactionSync", [
      wallet.sign({ ...fieldsOf(wallet, at), nonce: wallet.nonce + at }).raw,
    ]);
  };
  return {
    name,
    async run(running, clients) {
      const calls = { success: follows ? /"result":"0x/ : /"status":"0x1"/, follows, requestOf };
      const { counts, ...figures } = await measureCalls(firstOf(cluster, running), clients, calls);
      for (const [client, count] of counts.entries()) wallets[client]!.nonce += count;
      return figures;
    },
  };
}

function unsignedWrites(cluster: Cluster): Load {
  let written = 0;
  const requestOf = (client: number): object => ({
    ...request("broadcast_tx_commit"),
    params: { tx: btoa(`key${client}=${String(written++).padStart(100, "0")}`) },
  });
  const calls = { success: /"tx_result":\{"code":0.*"height":"[1-9]/, requestOf };
  return {
    name: `CometBFT ${COMETBFT_VERSION}`,
    run: (running, clients) => measureCalls(firstOf(cluster, running), clients, calls),
  };
}

interface Calls {
  /** The pattern that a successful answer matches. Any other answer aborts the benchmark. */
  readonly success: RegExp;
  /**
   * Whether a request is answered at once with only the hash of its transaction, instead of a receipt. If so, the client then
   * waits until a block of the ledger contains that transaction.
   */
  readonly follows?: boolean;
  requestOf(client: number, at: number): object;
}

/**
 * Measures JSON-RPC calls in a closed loop, in which each client sends one request after the other. In the result, `counts` has
 * the number of answers of each client.
 */
async function measureCalls(cluster: Cluster, clients: number, calls: Calls) {
  const { members, network } = cluster;
  const length = Math.min(REQUESTS / clients, REQUESTS_OF_CLIENT_MAX);
  const bodies = Array.from({ length: clients }, (_, client) =>
    Array.from({ length }, (_, at) => JSON.stringify(calls.requestOf(client, at))),
  );
  const follower = calls.follows ? await followBlocks(cluster) : undefined;
  const [cpuBefore, start] = [cpuMicros(members, network.members.length), performance.now()];
  const results = await Promise.all(
    bodies.map((own, client) =>
      sendInTurn(clientOf(cluster, client), { ...calls, follower }, own, start + MEASURED_MS),
    ),
  );
  await follower?.close();
  const latencies = results.flat();
  return {
    perSecond: (1000 * latencies.length) / (performance.now() - start),
    median: medianOf(latencies),
    cpu: (cpuMicros(members, network.members.length) - cpuBefore) / latencies.length,
    counts: results.map((own) => own.length),
  };
}

async function followBlocks(cluster: Cluster): Promise<BlockFollower> {
  const client = clientOf(cluster);
  return new BlockFollower(client, Number(await client.call("eth_blockNumber")));
}

/** Sends the requests one after the other until the time `until`, and returns their latencies. */
async function sendInTurn(
  client: RpcClient,
  { follower, success }: Calls & { readonly follower: BlockFollower | undefined },
  bodies: readonly string[],
  until: number,
): Promise<number[]> {
  const latencies: number[] = [];
  for (const body of bodies) {
    const sentAt = performance.now();
    if (sentAt > until) break;
    const answer = await client.post(body);
    if (!success.test(answer)) throw new Error(`a request failed: ${answer}`);
    await follower?.see(JSON.parse(answer).result);
    latencies.push(performance.now() - sentAt);
  }
  client.close();
  return latencies;
}
