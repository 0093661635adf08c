// The option `--ledger` of the verbs that create a cluster.
import { readFile } from "node:fs/promises";
import type { Genesis } from "@quorate/core";
import {
  DEVELOPMENT_LEDGER,
  DEVELOPMENT_MNEMONIC,
  developmentStake,
  type LedgerGenesis,
  withStandardContracts,
} from "@quorate/ledger";
import { UsageError } from "./exit-code.ts";

/**
 * Returns the `services` section of a genesis for the flag `--ledger`. With a file, the ledger has the settings in that file.
 * Without one, it is the development ledger, in which the accounts of the public test mnemonic have funds.
 */
export async function servicesWithLedger(
  file: string | true | undefined,
  hasStandardContracts: boolean = file === true,
): Promise<Genesis["services"]> {
  if (file === undefined && hasStandardContracts) throw new UsageError("--standard-contracts needs --ledger");
  if (file === undefined) return undefined;
  const data = file === true ? DEVELOPMENT_LEDGER : await readLedgerFile(file);
  return { ledger: hasStandardContracts ? await withStandardContracts(data) : data };
}

async function readLedgerFile(file: string): Promise<unknown> {
  try {
    return JSON.parse(await readFile(file, "utf8"));
  } catch (error) {
    throw new UsageError(`--ledger takes a JSON file, as in docs/ledger.md: ${(error as Error).message}`);
  }
}

/**
 * Returns the `services` section of the genesis for a cluster that is created with the flags `--ledger --candidates N`. It holds
 * the ledger's default settings for development, extended by proof of stake, in which `candidates` replicas compete for `seats`
 * seats.
 */
export async function servicesWithCandidates(
  file: string | true | undefined,
  candidates: number,
  seats = 4,
): Promise<Genesis["services"]> {
  if (file !== true) throw new UsageError("--candidates needs --ledger without a file; a file has its own field stake");
  if (seats < 4 || seats > candidates)
    throw new UsageError(`--replicas is the number of seats: give 4 to ${candidates}`);
  return { ledger: await withStandardContracts({ ...DEVELOPMENT_LEDGER, stake: developmentStake(candidates, seats) }) };
}

export function withChainId(services: Genesis["services"], chainId: number | undefined): Genesis["services"] {
  if (chainId === undefined) return services;
  if (services === undefined) throw new UsageError("--chain-id needs --ledger");
  return { ledger: { ...(services["ledger"] as object), chainId } };
}

/**
 * Returns the lines about the ledger that `quorate local` prints at its start. `urls` are the URLs of the replicas' HTTP servers.
 */
export function describeLedger({ services }: Genesis, urls: readonly string[]): readonly string[] {
  const ledger = services?.["ledger"] as LedgerGenesis | undefined;
  if (ledger === undefined) return [];
  const isDevelopment = Object.entries(DEVELOPMENT_LEDGER.allocations).every(
    ([address, { balance }]) => ledger.allocations?.[address]?.balance === balance,
  );
  const accounts = [
    `  Accounts with 10,000 ether each, of the public mnemonic "${DEVELOPMENT_MNEMONIC}":`,
    ...Object.keys(DEVELOPMENT_LEDGER.allocations).map((address) => `    ${address}`),
  ];
  return [
    `  Ledger with the chain id ${ledger.chainId}. JSON-RPC, also with ws://:`,
    `    ${urls.map((url) => `${url}/eth`).join("  ")}`,
    ...(isDevelopment ? accounts : []),
    "",
  ];
}
