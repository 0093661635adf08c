// Reads the files that a configuration names, and checks that they belong together.
import type { KeyObject } from "node:crypto";
import { readFile } from "node:fs/promises";
import { equalBytes, type Genesis } from "@quorate/core";
import { KeyError, publicKeyOf, readPrivateKey } from "@quorate/replica";
import { certificateProblem, type ServerTls } from "@quorate/server";
import { readGenesis } from "./genesis-file.ts";
import type { LoadedConfig, TlsFiles } from "./load-config.ts";
import { nearest } from "./nearest.ts";
import { type ConfigProblem, ConfigProblems } from "./problem.ts";
import { variableOf } from "./settings.ts";

export interface ReplicaFiles {
  readonly genesis: Genesis;
  readonly privateKey: KeyObject;
  /** For the servers that use TLS, by name. */
  readonly tls: ReadonlyMap<string, ServerTls>;
}

/** Throws `ConfigProblems` with every problem. */
export async function readReplicaFiles({ config, settings }: LoadedConfig): Promise<ReplicaFiles> {
  const problems: ConfigProblem[] = [];
  const origin = (key: string) => settings.find((one) => one.key === key)?.origin ?? "";
  const problem = (key: string, what: string) => void problems.push({ key, where: origin(key), what });
  const read = async (key: string, path: string): Promise<string | undefined> => {
    try {
      return await readFile(path, "utf8");
    } catch (error) {
      const isMissing = (error as NodeJS.ErrnoException).code === "ENOENT";
      problem(key, `${path} ${isMissing ? "does not exist" : `cannot be read (${String(error)})`}; ${remedy(key)}`);
      return undefined;
    }
  };
  const readPair = async (server: string, files: TlsFiles): Promise<ServerTls | undefined> => {
    const certificate = await read(`${server}.tls.certificate`, files.certificate);
    const key = await read(`${server}.tls.key`, files.key);
    if (certificate === undefined || key === undefined) return undefined;
    const why = certificateProblem({ cert: certificate, key });
    if (why === undefined) return { cert: certificate, key };
    const what = `${files.certificate} and ${files.key} cannot be used together (${why})`;
    problem(`${server}.tls.certificate`, `${what}; provide a certificate chain and its private key, both as PEM`);
    return undefined;
  };

  const genesisText = await read("genesis", config.genesis);
  const genesis = genesisText === undefined ? undefined : readGenesis(genesisText, config.genesis);
  const privateKey = await readPrivateKey(config.key).catch((error: unknown) => {
    if (!(error instanceof KeyError)) throw error;
    problem("key", error.message);
    return undefined;
  });
  if (genesis !== undefined) checkMember(genesis, privateKey);
  const tls = new Map<string, ServerTls>();
  for (const [name, server] of config.servers) {
    const pair = server.tls && (await readPair(name, server.tls));
    if (pair !== undefined) tls.set(name, pair);
  }
  if (problems.length > 0 || genesis === undefined || privateKey === undefined) throw new ConfigProblems(problems);
  return { genesis, privateKey, tls };

  function checkMember({ members }: Genesis, key: KeyObject | undefined): void {
    const names = members.map(({ name }) => name);
    const self = members.find(({ name }) => name === config.member);
    if (self === undefined) {
      const near = nearest(config.member, names);
      const todo = near === undefined ? `use one of ${names.join(", ")}` : `did you mean ${near}?`;
      problem("member", `the genesis has no member ${config.member}; ${todo}`);
    } else if (key !== undefined && !equalBytes(publicKeyOf(key), self.publicKey)) {
      const owner = members.find(({ publicKey }) => equalBytes(publicKey, publicKeyOf(key)));
      const whose = owner === undefined ? "no member of this genesis" : owner.name;
      problem("key", `${config.key} is the key of ${whose}, not of ${config.member}; ${remedy("key")}`);
    }
    const { addresses } = config.peers;
    for (const name of names) {
      if (name === config.member || addresses.has(name)) continue;
      const ways = `add ${name}: host:port to the file, or ${name}=host:port to ${variableOf("peers.addresses")}`;
      problem(`peers.addresses.${name}`, `missing; ${ways}`);
    }
    for (const name of addresses.keys()) {
      if (names.includes(name)) continue;
      const near = nearest(name, names);
      const todo = near === undefined ? `use one of ${names.join(", ")}` : `did you mean ${near}?`;
      problem(`peers.addresses.${name}`, `the genesis has no member ${name}; ${todo}`);
    }
  }
}

function remedy(key: string): string {
  if (key === "genesis") return "copy the genesis.json that quorate init wrote";
  if (key === "key") return "copy the key.pem that quorate init wrote for this member";
  return "check the path";
}
