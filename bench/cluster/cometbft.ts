// Validators of CometBFT with its example key-value store, for comparison. They are tuned for latency.
import { execFileSync } from "node:child_process";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Address, printAddress } from "@quorate/server";
import { buildWithGo } from "./go.ts";
import { Members } from "./members.ts";
import type { Network } from "./network.ts";

export const COMETBFT_VERSION = "v0.38.21";

/** The settings that the benchmark overrides in CometBFT's config.toml. */
const TUNING = {
  log_level: '"main:info,*:error"',
  timeout_commit: '"0s"',
  skip_timeout_commit: "true",
  // With the defaults, each turn of a killed validator costs four seconds.
  timeout_propose: '"300ms"',
  timeout_prevote: '"100ms"',
  timeout_precommit: '"100ms"',
  create_empty_blocks: "false",
  flush_throttle_timeout: '"1ms"',
  peer_gossip_sleep_duration: '"5ms"',
  recheck: "false",
  indexer: '"null"',
  pex: "false",
  timeout_broadcast_tx_commit: '"60s"',
};

export const buildCometBft = (): string => buildWithGo("github.com/cometbft/cometbft/cmd/cometbft", COMETBFT_VERSION);

/** Starts the validators of CometBFT, and resolves when all of them serve. Clients use the `http` address for JSON-RPC. */
export async function startCometBft(program: string, network: Network): Promise<Members> {
  const members = new Members(network, {
    name: "cometbft",
    command: (_, folder) => [program, "node", "--home", folder, "--proxy_app", "persistent_kvstore"],
    ready: /Started node/,
  });
  const run = (...args: readonly string[]): string =>
    execFileSync(program, args, { encoding: "utf8", env: { HOME: members.directory } }).trim();
  const cluster = dirname(members.folderOf(0));
  run("testnet", "--v", String(network.members.length), "--o", cluster);
  const peers = network.members.map(({ peer }, index) => {
    renameSync(join(cluster, `node${index}`), members.folderOf(index));
    return `${run("show-node-id", "--home", members.folderOf(index))}@${printAddress(peer)}`;
  });
  for (const [index, { http, peer }] of network.members.entries()) {
    const persistent_peers = JSON.stringify(peers.toSpliced(index, 1).join(","));
    configure(members.folderOf(index), { ...TUNING, persistent_peers }, [http, peer]);
  }
  await members.startAll();
  return members;
}

/**
 * Writes the given values and listen addresses into a validator's config.toml. `addresses` are for the sections `rpc` and `p2p`,
 * in this order.
 */
function configure(folder: string, values: Readonly<Record<string, string>>, addresses: Address[]): void {
  const path = join(folder, "config/config.toml");
  let text = readFileSync(path, "utf8");
  text = text.replace(/^laddr = .*$/gm, () => `laddr = "tcp://${printAddress(addresses.shift()!)}"`);
  for (const [key, value] of Object.entries(values)) {
    const line = new RegExp(`^${key} = .*$`, "m");
    if (!line.test(text)) throw new Error(`${path} has no setting ${key}`);
    text = text.replace(line, `${key} = ${value}`);
  }
  writeFileSync(path, text);
}
