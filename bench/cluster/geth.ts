// Runs a single geth node without consensus, for comparison. It makes a block as soon as a transaction arrives.
import { buildWithGo } from "./go.ts";
import { Members } from "./members.ts";
import type { Network } from "./network.ts";

export const GETH_VERSION = "v1.17.10";
/** The gas limit of a geth block. It is high enough that blocks stay less than half full, so the base fee falls. */
const BLOCK_GAS = 1_000_000_000;

export const buildGeth = (): string | undefined =>
  buildWithGo("github.com/ethereum/go-ethereum/cmd/geth", GETH_VERSION);

/** Starts one geth node, and resolves when it serves. Clients use the `http` address for JSON-RPC. */
export async function startGeth(program: string, network: Network): Promise<Members> {
  const { host, port } = network.members[0]!.http;
  const members = new Members(network, {
    name: "geth",
    command: (_, folder) => [
      ...[program, "--dev", "--dev.gaslimit", String(BLOCK_GAS), "--datadir", folder, "--ipcdisable"],
      ...["--http", "--http.addr", host, "--http.port", String(port)],
      // Logging a line for each transaction would slow geth down.
      ...["--verbosity", "2", "--log.vmodule", "node/*=3"],
    ],
    ready: /HTTP server started/,
  });
  await members.startAll();
  return members;
}
