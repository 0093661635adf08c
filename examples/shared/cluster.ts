// Starts a cluster with a ledger, as `npm start -- --ledger` does.
import { DEVELOPMENT_MNEMONIC } from "@quorate/ledger";
import type { StakeReport } from "@quorate/ledger/stake";
import { freeOffset } from "@quorate/test-kit";
import { mnemonicToAccount } from "viem/accounts";
import { Connection, until } from "./connection.ts";
import { lineOf, quorate } from "./processes.ts";

export interface Cluster {
  readonly ledger: Connection;
  readonly directory: string;
  readonly members: readonly { readonly name: string; readonly pid: number; readonly http: string }[];
}

/**
 * Returns the Ethereum account with this index from the development mnemonic. The first ten accounts have ether. In a cluster
 * started with `--candidates`, account 0 has bonded the stake for replica r1, account 1 for r2, and so on.
 */
export const accountOf = (addressIndex: number) => mnemonicToAccount(DEVELOPMENT_MNEMONIC, { addressIndex });

/** The development account that deploys the contracts of the examples. */
export const deployer = accountOf(0);

/** The number of replicas in the largest cluster of an example. */
const REPLICAS_MAX = 7;

export function startCluster(flags: readonly string[] = [], { chainId = 1337, env = {} } = {}): Promise<Cluster> {
  return runCluster(["--ledger", "--chain-id", `${chainId}`, ...flags], chainId, env);
}

/**
 * Runs `quorate local` with the given flags, and connects to the cluster's ledger. If the flags contain `--dir`, it runs an
 * existing cluster.
 */
export async function runCluster(flags: readonly string[], chainId: number, env: object = {}): Promise<Cluster> {
  const own = ["--port-offset", `${await freeOffset(REPLICAS_MAX)}`, "--no-restart", "--json"];
  const started = JSON.parse(await lineOf(quorate(["local", ...own, ...flags], env)));
  if (started.error !== undefined) throw new Error(started.error.message);
  const urls = (started as Cluster).members.map(({ http }) => `http://${http}/eth`);
  return { ...started, ledger: new Connection(urls, chainId) };
}

export function kill({ members }: Cluster, name: string): void {
  process.kill(members.find((member) => member.name === name)!.pid, "SIGKILL");
}

/** Waits until exactly the expected candidates are members. `expected` lists their names in sorted order, such as `r1 r2 r3 r4`. */
export async function seated({ ledger }: Cluster, expected: string): Promise<void> {
  await until(`the members ${expected}`, async () => {
    const { candidates } = await ledger.request<StakeReport>("quorate_getStake");
    const names = candidates.filter(({ role }) => role === "member").map(({ name }) => name);
    return names.sort().join(" ") === expected;
  });
}
