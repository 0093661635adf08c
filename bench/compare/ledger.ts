// Signed ERC-20 transfers through JSON-RPC, each until its receipt, on four Byzantine-tolerant replicas. Beside them: SET on the
// same replicas, and unsigned writes to four validators of CometBFT. The loads take turns. Further rows have swaps, and
// the time of a message to another chain.
import { once } from "node:events";
import { connect } from "node:net";
import type { Address } from "@quorate/server";
import { tokenCreationCode } from "../../services/ledger/test/programs/token.ts";
import { request, rpc } from "../../services/ledger/test/rpc.ts";
import { type Fields, ledgerOf, Wallet, word } from "../../services/ledger/test/wallet.ts";
import { copyBundle } from "../cluster/bundle.ts";
import { buildCometBft, COMETBFT_VERSION, startCometBft } from "../cluster/cometbft.ts";
import { startReplicas } from "../cluster/members.ts";
import { onLoopback } from "../cluster/network.ts";
import { messageRow } from "./bridge.ts";
import { cpuMicros, measure, medianOf, type System } from "./compare.ts";
import { openPool } from "./uniswap.ts";

const MEMBERS = 4;
const CLIENTS = 64;
const MEASURED_MS = 6000;
/** The compiler of Node.js optimises what has run often, so the first turns do not count. */
const WARMING_TURNS = 2;
/** Requests are made before the measurement. A client that has sent all of its own ends early. */
const REQUESTS = 20_000;
const REQUESTS_OF_CLIENT_MAX = 3000;
const TRANSFER = "0xa9059cbb";

type Cluster = Pick<System, "members" | "network">;

interface Figures {
  readonly perSecond: number;
  readonly median: number;
  /** Of all members together, in microseconds for each request. */
  readonly cpu: number;
}

interface Load {
  readonly name: string;
  /** The clients use the first `running` members. */
  run(running: number, clients: number): Promise<Figures>;
}

export async function benchLedger(): Promise<object[]> {
  const hasPeer = buildCometBft();
  if (!hasPeer) console.error("bench: Go is not installed, so CometBFT is left out");
  const wallets = Array.from({ length: CLIENTS }, (_, at) => new Wallet(at + 1));
  const [bundle, network] = [await copyBundle(), await onLoopback(MEMBERS)];
  const clusters: Cluster[] = [];
  try {
    const members = await startReplicas(network, bundle, 1, undefined, { ledger: ledgerOf(wallets) });
    clusters.push({ network, members });
    const loads = [sets({ network, members }), await transfers({ network, members }, wallets)];
    if (hasPeer) {
      const other = await onLoopback(MEMBERS);
      clusters.push({ network: other, members: await startCometBft(other) });
      loads.push(unsignedWrites(clusters[1]!));
    }
    const swapOf = await openPool(urlOf({ network, members }), wallets);
    const all = loads.toSpliced(2, 0, transactions("swap in Uniswap v2", { network, members }, wallets, swapOf));
    for (let turn = 0; turn < WARMING_TURNS; turn++) await rowsOf(all, MEMBERS, [CLIENTS]);
    const rows = await rowsOf(all, MEMBERS, [CLIENTS, 1]);
    for (const cluster of clusters) await cluster.members.kill(MEMBERS - 1);
    rows.push(...(await rowsOf(loads, MEMBERS - 1, [CLIENTS, 1])));
    await Promise.all(clusters.splice(0).map(({ members }) => members.close()));
    const empty = Object.fromEntries(Object.keys(rows[0]!).map((column) => [column, ""]));
    return [...rows, { ...empty, ...(await messageRow(bundle)) }];
  } finally {
    await Promise.all(clusters.map(({ members }) => members.close()));
    bundle.remove();
  }
}

/** The ratio is that to the first load. */
async function rowsOf(loads: readonly Load[], running: number, clientCounts: readonly number[]): Promise<object[]> {
  const rows: object[] = [];
  for (const clients of clientCounts) {
    let first: number | undefined;
    for (const { name, run } of loads) {
      const { cpu, median, perSecond } = await run(running, clients);
      first ??= perSecond;
      rows.push({
        running: `${running} of ${MEMBERS}`,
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

const firstOf = ({ members, network }: Cluster, count: number): Cluster => ({
  members,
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

async function transfers(cluster: Cluster, wallets: readonly Wallet[]): Promise<Load> {
  const { raw } = wallets[0]!.sign({ data: tokenCreationCode(wallets.map(({ address }) => address)), gas: 10_000_000 });
  const token: string = (await rpc(urlOf(cluster), "eth_sendRawTransactionSync", raw)).contractAddress;
  return transactions("ERC-20 transfer", cluster, wallets, (_, at) => {
    return { to: token, data: TRANSFER + word(at + 1).slice(2) + word(1).slice(2) };
  });
}

function transactions(
  name: string,
  cluster: Cluster,
  wallets: readonly Wallet[],
  fieldsOf: (wallet: Wallet, at: number) => Fields,
): Load {
  const requestOf = (client: number, at: number): object => {
    const wallet = wallets[client]!;
    return request("eth_sendRawTransactionSync", [
      wallet.sign({ ...fieldsOf(wallet, at), nonce: wallet.nonce + at }).raw,
    ]);
  };
  return {
    name,
    async run(running, clients) {
      const calls = { path: "/eth", success: /"status":"0x1"/, requestOf };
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
  const calls = { path: "/", success: /"tx_result":\{"code":0.*"height":"[1-9]/, requestOf };
  return {
    name: `CometBFT ${COMETBFT_VERSION}`,
    run: (running, clients) => measureCalls(firstOf(cluster, running), clients, calls),
  };
}

interface Calls {
  readonly path: string;
  /** Any other answer ends the benchmark. */
  readonly success: RegExp;
  requestOf(client: number, at: number): object;
}

/** Each client sends one request after the other. `counts` has the number of answers of each client. */
async function measureCalls({ members, network }: Cluster, clients: number, calls: Calls) {
  const length = Math.min(REQUESTS / clients, REQUESTS_OF_CLIENT_MAX);
  const bodies = Array.from({ length: clients }, (_, client) =>
    Array.from({ length }, (_, at) => JSON.stringify(calls.requestOf(client, at))),
  );
  const targets = network.members.map(({ http }) => http);
  const [cpuBefore, start] = [cpuMicros(members, targets.length), performance.now()];
  const results = await Promise.all(
    bodies.map((own, client) => sendInTurn(targets[client % targets.length]!, calls, own, start + MEASURED_MS)),
  );
  const latencies = results.flat();
  return {
    perSecond: (1000 * latencies.length) / (performance.now() - start),
    median: medianOf(latencies),
    cpu: (cpuMicros(members, targets.length) - cpuBefore) / latencies.length,
    counts: results.map((own) => own.length),
  };
}

/** Returns the latencies. It writes to a socket, because `fetch` would take a third of the machine. */
async function sendInTurn({ host, port }: Address, { path, success }: Calls, bodies: readonly string[], until: number) {
  const socket = connect({ host, port, noDelay: true }).setEncoding("latin1");
  const latencies: number[] = [];
  for (const body of bodies) {
    const sentAt = performance.now();
    if (sentAt > until) break;
    socket.write(
      `POST ${path} HTTP/1.1\r\nHost: ${host}\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    );
    let answer = "";
    while (!answer.trimEnd().endsWith("}")) answer += (await once(socket, "data"))[0];
    if (!success.test(answer)) throw new Error(`a request failed: ${answer}`);
    latencies.push(performance.now() - sentAt);
  }
  socket.destroy();
  return latencies;
}
