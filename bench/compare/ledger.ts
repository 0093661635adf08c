// Signed ERC-20 transfers through JSON-RPC, each until its receipt, beside SET on the same four Byzantine-tolerant replicas.
import { once } from "node:events";
import { connect } from "node:net";
import type { Address } from "@quorate/server";
import { tokenCreationCode } from "../../services/ledger/test/programs/token.ts";
import { request, rpc } from "../../services/ledger/test/rpc.ts";
import { ledgerOf, Wallet, word } from "../../services/ledger/test/wallet.ts";
import { copyBundle } from "../cluster/bundle.ts";
import { startReplicas } from "../cluster/members.ts";
import { onLoopback } from "../cluster/network.ts";
import { cpuMicros, measure, medianOf, type System } from "./compare.ts";

const CLIENTS = 64;
const MEASURED_MS = 5000;
/** Transfers are signed before the measurement. A client that has sent all of its own ends early. */
const SIGNED = 16_000;
const TRANSFER = "0xa9059cbb";

export async function benchLedger(): Promise<object[]> {
  const wallets = Array.from({ length: CLIENTS }, (_, at) => new Wallet(at + 1));
  const [bundle, network] = [await copyBundle(), await onLoopback(4)];
  const members = await startReplicas(network, bundle, 1, undefined, { ledger: ledgerOf(wallets) });
  try {
    const { host, port } = network.members[0]!.http;
    const { raw } = wallets[0]!.sign({
      data: tokenCreationCode(wallets.map(({ address }) => address)),
      gas: 10_000_000,
    });
    const token: string = (await rpc(`http://${host}:${port}`, "eth_sendRawTransactionSync", raw)).contractAddress;
    const all: System = { name: "redis", network, members };
    const rows: object[] = [];
    const add = async (system: System, clients: number): Promise<void> => {
      const set = await measure(system, { connections: clients, pipeline: 1, operation: "write" }, MEASURED_MS);
      const { perSecond, median, cpu } = await measureTransfers(system, wallets.slice(0, clients), token);
      rows.push({
        replicas: system.network.members.length,
        clients,
        "transfers/s": Math.round(perSecond),
        "SET/s": Math.round(set.perSecond),
        ratio: (perSecond / set.perSecond).toFixed(2),
        "median ms": median,
        "of SET": set.median,
        "CPU µs/transfer": Math.round(cpu),
        "CPU µs/SET": Math.round(set.cpu),
      });
    };
    // The first row warms the replicas up.
    for (const clients of [CLIENTS, CLIENTS, 1]) await add(all, clients);
    await members.kill(3);
    for (const clients of [CLIENTS, 1])
      await add({ ...all, network: { ...network, members: network.members.slice(0, 3) } }, clients);
    return rows.slice(1);
  } finally {
    await members.close();
    bundle.remove();
  }
}

async function measureTransfers({ members, network }: System, wallets: readonly Wallet[], token: string) {
  const count = Math.min(SIGNED / wallets.length, MEASURED_MS / 2);
  const transfer = (wallet: Wallet, at: number): string =>
    wallet.sign({ to: token, data: TRANSFER + word(at + 1).slice(2) + word(1).slice(2) }).raw;
  const signed = wallets.map((wallet) => Array.from({ length: count }, (_, at) => transfer(wallet, at)));
  const targets = network.members.map(({ http }) => http);
  const [cpuBefore, start] = [cpuMicros(members, targets.length), performance.now()];
  const results = await Promise.all(
    signed.map((raws, at) => sendInTurn(targets[at % targets.length]!, raws, start + MEASURED_MS)),
  );
  for (const [at, wallet] of wallets.entries()) wallet.nonce -= count - results[at]!.length;
  const latencies = results.flat();
  const cpu = (cpuMicros(members, targets.length) - cpuBefore) / latencies.length;
  return { perSecond: (1000 * latencies.length) / (performance.now() - start), median: medianOf(latencies), cpu };
}

/** Returns the latencies. It writes to a socket, because `fetch` would take a third of the machine. */
async function sendInTurn({ host, port }: Address, raws: readonly string[], until: number): Promise<number[]> {
  const socket = connect({ host, port, noDelay: true }).setEncoding("latin1");
  const latencies: number[] = [];
  for (const raw of raws) {
    const sentAt = performance.now();
    if (sentAt > until) break;
    const body = JSON.stringify(request("eth_sendRawTransactionSync", [raw]));
    socket.write(
      `POST /eth HTTP/1.1\r\nHost: ${host}\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    );
    let answer = "";
    while (!answer.endsWith("}")) answer += (await once(socket, "data"))[0];
    if (!answer.includes('"status":"0x1"')) throw new Error(`a transfer failed: ${answer}`);
    latencies.push(performance.now() - sentAt);
  }
  socket.destroy();
  return latencies;
}
