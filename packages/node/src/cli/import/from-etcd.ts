// `quorate import etcd://`: connects to both sides, and shows the progress.
import { readFile } from "node:fs/promises";
import type { EtcdAddress, EtcdImportProgress } from "@quorate/etcd/import";
import { ConnectionLost, RespClient, RespError, type Servers } from "@quorate/redis";
import { EXIT, UsageError } from "../base/exit-code.ts";
import type { Context } from "../base/io.ts";
import { untilStopped } from "../base/until-stopped.ts";

const PROGRESS_MS = 1000;

export async function importFromEtcd(from: string, to: Servers, follows: boolean, context: Context): Promise<void> {
  const source = await readSource(from, context.env);
  // Loaded here, because the other verbs need no Protocol Buffers.
  const { importEtcd } = await import("@quorate/etcd/import");
  const target = await RespClient.connectAny(to);
  const run = async (words: readonly string[]): Promise<unknown> => {
    const reply = await target.send(words);
    if (!(reply instanceof RespError)) return reply;
    const message = `the cluster has refused a command: ${reply.message}`;
    throw /^(TRYAGAIN|INDETERMINATE)/.test(reply.message) ? new ConnectionLost(message) : new Error(message);
  };
  const progress: EtcdImportProgress = {
    phase: "copying",
    total: 0,
    copied: 0,
    revision: 0,
    sourceRevision: 0,
    leases: 0,
  };
  let shown = "";
  const show = (): void => {
    const line = printProgress(progress, follows);
    if (line !== shown) context.stderr(`${(shown = line)}\n`);
  };
  try {
    await untilStopped(context, {
      run: (signal) => importEtcd({ source, run, until: follows ? signal : undefined }, progress),
      ...{ show, showMs: PROGRESS_MS, metrics: undefined, measure() {} },
    });
  } catch (error) {
    if (progress.revision > 0) context.stderr("The cluster refuses etcd's writes until an import is complete.\n");
    throw error;
  } finally {
    target.close();
  }
  const { leases, revision, sourceRevision } = progress;
  context.stdout(`both stores are equal at revision ${revision}, with ${leases} leases; the cluster accepts writes\n`);
  if (sourceRevision === revision) return;
  context.stderr(`The source has gone on to revision ${sourceRevision}. The cluster lacks these changes.\n`);
  context.exitCode = EXIT.failed;
}

function printProgress(
  { copied, phase, revision, sourceRevision, total }: EtcdImportProgress,
  follows: boolean,
): string {
  if (phase === "copying") return `copied ${copied} of ${total} keys`;
  if (phase === "comparing") return `comparing both stores at revision ${revision}`;
  if (revision < sourceRevision) return `revision ${revision}, ${sourceRevision - revision} behind the source`;
  return `revision ${revision}, equal to the source${follows ? "; stop the writers, then press Ctrl-C to finish" : ""}`;
}

/** Parses the URL of the source etcd, and reads its credentials and certificates from the environment variables of etcdctl. */
async function readSource(text: string, env: Context["env"]): Promise<EtcdAddress> {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || url.hostname === "" || url.username !== "" || !["", "/"].includes(url.pathname))
    throw new UsageError(
      "the source has the form etcd://host[:port] or etcds://host[:port]; give its user in ETCDCTL_USER",
    );
  const read = async (variable: string): Promise<Buffer | undefined> => {
    const path = env[variable];
    if (path === undefined) return undefined;
    return await readFile(path).catch(({ code }: NodeJS.ErrnoException) => {
      throw new UsageError(`cannot read ${path} (${code}); correct ${variable}`);
    });
  };
  const [ca, cert, key] = await Promise.all(["ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"].map(read));
  const [name = "", ...rest] = (env["ETCDCTL_USER"] ?? "").split(":");
  return {
    url: `${url.protocol === "etcds:" ? "https" : "http"}://${url.hostname}:${url.port || 2379}`,
    tls: { ca, cert, key },
    user: name === "" ? undefined : { name, password: env["ETCDCTL_PASSWORD"] ?? rest.join(":") },
  };
}
