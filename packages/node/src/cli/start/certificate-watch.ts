// Reloads the certificates of the servers when their files change.
//
// It compares contents, because file system events miss swapped symbolic links, which Kubernetes uses. A change applies when two
// checks in a row have read the same content. If the files are invalid, the server keeps its certificate.
import { readFile } from "node:fs/promises";
import { type Logger, type ServerTls, validUntil } from "@quorate/server";
import type { TlsFiles } from "../../config/replica-config.ts";

const CHECK_MS = 1000;
const DAY_MS = 86_400_000;
const WARNING_DAYS = 30;

export interface CertificateWatchOptions {
  readonly servers: ReadonlyMap<string, { readonly tls: TlsFiles | undefined }>;
  /** The certificates that the servers use now, by server name. */
  readonly certificates: ReadonlyMap<string, ServerTls>;
  /** Gives a server a new certificate. Throws if the certificate is invalid. */
  renew(server: string, tls: ServerTls): void;
  readonly logger: Logger;
}

/** Watches the certificate files of all servers, and reloads them when they change. Returns a function that stops watching. */
export function watchCertificates(options: CertificateWatchOptions): () => void {
  const ends = [...options.certificates].map(([server, tls]) => watchServer(server, tls, options));
  return () => {
    for (const end of ends) end();
  };
}

function watchServer(
  server: string,
  first: ServerTls,
  { logger, renew, servers }: CertificateWatchOptions,
): () => void {
  const files = servers.get(server)!.tls!;
  let until = validUntil(first);
  /** The content of the certificate files that was last loaded into the server, or refused as invalid. */
  let handled = contentOf(first);
  let previous = handled;
  let warnAt = 0;
  let isEnded = false;

  const apply = (found: ServerTls | Error): void => {
    try {
      if (found instanceof Error) throw found;
      const next = validUntil(found);
      if (Date.parse(next) < Date.now()) throw new Error(`the certificate has expired on ${next}`);
      renew(server, found);
      [until, warnAt] = [next, 0];
      logger.info({ server, validUntil: until }, "certificate reloaded");
    } catch (error) {
      const fields = { server, ...files, error: (error as Error).message };
      logger.error(fields, "the changed files cannot be used; the server keeps its certificate");
    }
  };
  const check = async (): Promise<void> => {
    const found = await readTlsFiles(files).catch((error: Error) => error);
    if (isEnded) return;
    const content = found instanceof Error ? found.message : contentOf(found);
    if (content === previous && content !== handled) {
      handled = content;
      apply(found);
    }
    previous = content;
    if (Date.now() >= Math.max(warnAt, Date.parse(until) - WARNING_DAYS * DAY_MS)) {
      warnAt = Date.now() + DAY_MS;
      logger.warn({ server, validUntil: until }, "the certificate expires soon, or has expired; replace its files");
    }
    timer = setTimeout(check, CHECK_MS).unref();
  };
  let timer = setTimeout(check, CHECK_MS).unref();
  return () => {
    isEnded = true;
    clearTimeout(timer);
  };
}

const contentOf = ({ ca, cert, key }: ServerTls): string => JSON.stringify([cert, key, ca]);

export async function readTlsFiles({ ca, certificate, key }: TlsFiles): Promise<ServerTls> {
  return {
    cert: await readFile(certificate, "utf8"),
    key: await readFile(key, "utf8"),
    ca: ca === undefined ? undefined : await readFile(ca, "utf8"),
  };
}
