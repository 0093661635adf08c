// Starts PostgreSQL servers, which stop when the example ends.
import { execFileSync, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { atEnd, endProcess, startProcess, waitUntil } from "@quorate/test-kit";
import { Database } from "./database.ts";

/** The directory in which Debian installs the programs of each PostgreSQL version. */
const DEBIAN = "/usr/lib/postgresql";
const START_MS = 120_000;

// PostgreSQL refuses to run as root, and another user may not reach the temporary folder of root.
const IS_ROOT = process.getuid?.() === 0;
const AS_USER = IS_ROOT ? ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"] : [];

/**
 * Puts the PostgreSQL programs on the PATH, and chooses the password of all servers. Child processes inherit both. Exits if
 * PostgreSQL is not installed.
 */
export function preparePostgres(): void {
  const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN).sort((a, b) => Number(b) - Number(a)) : [];
  process.env["PATH"] = [...versions.map((each) => join(DEBIAN, each, "bin")), process.env["PATH"]].join(delimiter);
  process.env["PGPASSWORD"] = randomUUID();
  if (spawnSync("initdb", ["--version"]).status === 0) return;
  console.error("initdb is not on the PATH; install PostgreSQL, for example with apt-get install postgresql");
  process.exit(2);
}

/** Starts a new PostgreSQL server, creates a database on it, and returns the URL of that database. */
export async function startPostgres(name: string, port: number): Promise<string> {
  const cwd = mkdtempSync(join(IS_ROOT ? "/tmp" : tmpdir(), "quorate-postgres-"));
  atEnd(() => rmSync(cwd, { recursive: true, force: true }));
  writeFileSync(join(cwd, "password"), process.env["PGPASSWORD"]!);
  if (IS_ROOT) execFileSync("chown", ["-R", "65534:65534", cwd]);
  const flags = ["--no-sync", "--no-locale", "--username=postgres", "--auth=scram-sha-256", "--pwfile=password"];
  const [program, ...words] = [...AS_USER, "initdb", ...flags, "data"];
  execFileSync(program!, words, { cwd, stdio: "pipe" });
  const settings = ["listen_addresses=127.0.0.1", "unix_socket_directories=", "max_prepared_transactions=10"];
  const command = [...AS_USER, "postgres", "-Ddata", `-p${port}`, ...settings.map((setting) => `--${setting}`)];
  const server = startProcess(command, { cwd });
  // Use SIGQUIT, because after SIGKILL the server's shared memory would stay allocated.
  atEnd(() => endProcess(server, "SIGQUIT"));
  const urlOf = (database: string): string => `postgresql://postgres@127.0.0.1:${port}/${database}`;
  const first = new Database(urlOf("postgres"));
  await waitUntil(() => first.query("SELECT 1").then(Boolean, () => false), `the server of ${name}`, START_MS);
  await first.query(`CREATE DATABASE ${name}`);
  return urlOf(name);
}
