// Reads the files that a configuration names, and checks that they belong together.
import type { KeyObject } from "node:crypto";
import { readFile } from "node:fs/promises";
import { equalBytes, type Genesis } from "@quorate/core";
import {
  deviceError,
  type EncryptionKeys,
  isErrorOfPath,
  KeyError,
  publicKeyOf,
  readPrivateKey,
  StorageError,
} from "@quorate/replica";
import { authorityProblem, certificateProblem, type ServerTls } from "@quorate/server";
import { readEncryptionKeys } from "./encryption-keys.ts";
import { readGenesis } from "./genesis-file.ts";
import type { LoadedConfig } from "./load-config.ts";
import { type ConfigProblem, ConfigProblems } from "./problem.ts";
import type { TlsFiles } from "./replica-config.ts";

export interface ReplicaFiles {
  readonly genesis: Genesis;
  readonly privateKey: KeyObject;
  readonly encryptionKeys?: EncryptionKeys | undefined;
  /** The certificates and keys of the servers that use TLS, by server name. */
  readonly tls: ReadonlyMap<string, ServerTls>;
}

/**
 * Reads and checks the genesis, the private key, the encryption keys and the certificates that a configuration names. Throws
 * `ConfigProblems` with every problem found.
 */
export async function readReplicaFiles({ config, env, settings }: LoadedConfig): Promise<ReplicaFiles> {
  const problems: ConfigProblem[] = [];
  const origin = (key: string) => settings.find((one) => one.key === key)?.origin ?? "";
  const problem = (key: string, what: string) => void problems.push({ key, where: origin(key), what });
  const read = async (key: string, path: string): Promise<string | undefined> => {
    try {
      return await readFile(path, "utf8");
    } catch (error) {
      if (!isErrorOfPath(error)) throw deviceError(`read ${path}`, error, "try again");
      const isMissing = (error as NodeJS.ErrnoException).code === "ENOENT";
      problem(key, `${path} ${isMissing ? "does not exist" : `cannot be read (${String(error)})`}; ${remedy(key)}`);
      return undefined;
    }
  };
  const readPair = async (server: string, files: TlsFiles): Promise<ServerTls | undefined> => {
    const certificate = await read(`${server}.tls.certificate`, files.certificate);
    const key = await read(`${server}.tls.key`, files.key);
    const ca = files.ca && (await read(`${server}.tls.ca`, files.ca));
    const invalid = ca === undefined ? undefined : authorityProblem(ca);
    if (invalid !== undefined)
      problem(`${server}.tls.ca`, `${files.ca} cannot be used (${invalid}); provide certificates as PEM`);
    if (certificate === undefined || key === undefined) return undefined;
    const why = certificateProblem({ cert: certificate, key });
    if (why === undefined) return { cert: certificate, key, ca };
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
  if (genesis !== undefined && privateKey !== undefined) checkMember(genesis, privateKey);
  const [source] = config.encryption;
  const encryptionKeys =
    source &&
    (await readEncryptionKeys(source, env).catch((error: unknown) => {
      if (!(error instanceof StorageError) || error.code === "storage-failed") throw error;
      problem(`encryption.${source.kind}`, error.message);
      return undefined;
    }));
  const tls = new Map<string, ServerTls>();
  for (const [name, server] of config.servers) {
    const pair = server.tls && (await readPair(name, server.tls));
    if (pair !== undefined) tls.set(name, pair);
  }
  if (problems.length > 0 || genesis === undefined || privateKey === undefined) throw new ConfigProblems(problems);
  return { genesis, privateKey, encryptionKeys, tls };

  /**
   * Reports a problem if the genesis lists this private key's public key under another name than the configured member's. A key
   * that is not in the genesis is accepted, because members, names and keys can change after the cluster has started.
   */
  function checkMember({ members }: Genesis, key: KeyObject): void {
    const owner = members.find(({ publicKey }) => equalBytes(publicKey, publicKeyOf(key)));
    if (owner === undefined || owner.name === config.member) return;
    if (members.some(({ name }) => name === config.member))
      problem("key", `${config.key} is the key of ${owner.name}, not of ${config.member}; ${remedy("key")}`);
    else problem("member", `the genesis has no member ${config.member}; did you mean ${owner.name}?`);
  }
}

function remedy(key: string): string {
  if (key === "genesis") return "copy the genesis.json that quorate init wrote";
  if (key === "key") return "copy the key.pem that quorate init wrote for this member";
  return "check the path";
}
