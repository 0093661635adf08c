// The files of the console. They are compressed when they are first requested.
import { readFile } from "node:fs/promises";
import { extname, join } from "node:path";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import type { Exchange, Headers } from "./exchange.ts";
import { type HttpProblem, problem } from "./problem.ts";

const TYPES: Readonly<Record<string, string>> = {
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
};

/**
 * The security headers of the console's page. The page may load from and contact only its own replica, and no other page may
 * frame it.
 */
const PAGE_HEADERS: Headers = {
  "Content-Security-Policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "Referrer-Policy": "no-referrer",
  "X-Frame-Options": "DENY",
};
/**
 * The headers of the console's files other than the page. These files can be cached forever, because their names contain a hash
 * of their content.
 */
const FILE_HEADERS: Headers = { "Cache-Control": "public, max-age=31536000, immutable", Vary: "Accept-Encoding" };

interface ConsoleFile {
  readonly plain: Buffer;
  readonly compressed: Buffer;
}

const files = new Map<string, ConsoleFile>();

export async function getPage(exchange: Exchange): Promise<void> {
  const page = await readFile(pathOf(exchange, "index.html")).catch(() => {
    throw notBuilt();
  });
  exchange.send(200, "text/html; charset=utf-8", page, PAGE_HEADERS);
}

export async function getConsoleFile(exchange: Exchange): Promise<void> {
  const name = exchange.paramText("file");
  const type = TYPES[extname(name)];
  if (type === undefined || !/^[\w.-]+$/.test(name)) throw noSuchFile();
  const path = pathOf(exchange, name);
  const { plain, compressed } = files.get(path) ?? (await load(path));
  const isCompressed = /\bgzip\b/.test(exchange.header("accept-encoding") ?? "");
  exchange.send(200, type, isCompressed ? compressed : plain, {
    ...FILE_HEADERS,
    ...(isCompressed ? { "Content-Encoding": "gzip" } : {}),
  });
}

function pathOf({ server: { consoleDirectory } }: Exchange, name: string): string {
  if (consoleDirectory === undefined) throw notBuilt();
  return join(consoleDirectory, name);
}

async function load(path: string): Promise<ConsoleFile> {
  const plain = await readFile(path).catch(() => {
    throw noSuchFile();
  });
  const file = { plain, compressed: await promisify(gzip)(plain, { level: 9 }) };
  files.set(path, file);
  return file;
}

const noSuchFile = (): HttpProblem => problem("NOTFOUND", "the console has no such file; reload the page");

const notBuilt = (): HttpProblem =>
  problem("NOTFOUND", "the console is not built; run npm run build, or use /v1/status and /v1/explain");
