// Runs the lines of a page in a real shell that has `quorate` on its path. The machines of the page, 10.0.0.1 to 10.0.0.5,
// become free ports on loopback.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { atEnd, endProcess, freeOffset, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { expect } from "vitest";

const WAIT_MS = 240_000;
const MACHINES = 5;
export const HOST_NAMES: string = new URL("host-names.mjs", import.meta.url).href;
/** Matches the address of a replica in a documentation page, either as `host:port` or as `host -p port` for `redis-cli`. */
const ADDRESS = /(?:10\.0\.0\.(\d)|0\.0\.0\.0|127\.0\.0\.1)(:| -p )([789]00)1\b/g;
/**
 * Runs the next `etcdctl` on the path with longer timeouts, because the defaults are too short for a busy machine. It needs flags,
 * because `etcdctl get` 3.4 ignores the variable `ETCDCTL_COMMAND_TIMEOUT`.
 */
const PATIENT_ETCDCTL = `#!/bin/sh\nPATH=\${PATH#*:}\nexec etcdctl --dial-timeout 120s --command-timeout 120s "$@"\n`;

const TOOLS = ["cat", "cp", "gzip", "install", "mkdir", "rm", "sh", "tar"];

interface Place {
  /**
   * The host on which the script is meant to run. The documentation uses the hosts 10.0.0.1 to 10.0.0.5, and this is the last
   * number of that address. Default: 1.
   */
  readonly machine?: number;
  /** The folder in which the script runs. Default: the directory of the shell. */
  readonly folder?: string;
  /** Additional texts to replace in the script, each mapped to its replacement. */
  readonly names?: Readonly<Record<string, string>>;
  readonly env?: NodeJS.ProcessEnv;
}

export const readPage = (path: string): string => readFileSync(new URL(`../../../../${path}`, import.meta.url), "utf8");

interface ShellOptions {
  /** The path of the executable for servers. With it, the shell has only `TOOLS` on its path, and so no Node.js. */
  readonly program?: string;
  /**
   * Whether the example hosts of the documentation get the names `db1.example.com` and so on. Their addresses are then in no
   * certificate, so TLS works only through the names. Only Node.js processes can resolve these names.
   */
  readonly hasHostNames?: boolean;
}

export async function openShell({ hasHostNames = false, program }: ShellOptions = {}) {
  const directory = temporaryDirectory("page");
  const bin = temporaryDirectory("bin");
  const offset = await freeOffset(MACHINES);
  const command = program === undefined ? await quorateCommand() : [program];
  writeFileSync(join(bin, "quorate"), `#!/bin/sh\nexec "${command.join('" "')}" "$@"\n`, { mode: 0o755 });
  for (const tool of program === undefined ? [] : TOOLS)
    symlinkSync(execFileSync("sh", ["-c", `command -v ${tool}`], { encoding: "utf8" }).trim(), join(bin, tool));
  writeFileSync(join(bin, "etcdctl"), PATIENT_ETCDCTL, { mode: 0o755 });
  /**
   * Returns the loopback port that stands in for a server on one of the documentation's example hosts. `base` is 7000 for Redis,
   * 8000 for HTTP, and 9000 for peers. `machine` is the number of the host.
   */
  const port = (base: number, machine = 1): number => base + offset + machine;
  const hostOf = (machine: string | undefined): string =>
    hasHostNames && machine !== undefined ? `db${machine}.example.com` : "127.0.0.1";

  function translate(script: string, { machine = 1, names = {} }: Place = {}): string {
    return Object.entries(names)
      .reduce((text, [name, value]) => text.replaceAll(name, value), script)
      .replace(ADDRESS, (_, host, sign, base) => `${hostOf(host)}${sign}${port(10 * base, Number(host ?? machine))}`)
      .replace(/10\.0\.0\.(\d)/g, (_, host) => hostOf(host));
  }

  function launch(script: string, place: Place) {
    const { env, folder = ".", machine = 1 } = place;
    const text = translate(script, place);
    const listen = hasHostNames ? `127.0.1.${machine}` : "127.0.0.1";
    const child = startProcess(["sh", "-ec", text], {
      cwd: resolve(directory, folder),
      stdio: ["ignore", "pipe", "pipe"],
      env: {
        ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(QUORATE_|INIT_CWD)/.test(name))),
        PATH: program === undefined ? `${bin}:${process.env["PATH"]}` : bin,
        // These variables replace the default ports.
        QUORATE_REDIS_LISTEN: `${listen}:${port(7000, machine)}`,
        QUORATE_HTTP_LISTEN: `${listen}:${port(8000, machine)}`,
        QUORATE_PEERS_LISTEN: `${listen}:${port(9000, machine)}`,
        QUORATE_URL: `http://127.0.0.1:${port(8000, machine)}`,
        // The executable ignores `--import`.
        ...(hasHostNames && { NODE_OPTIONS: `--require="${fileURLToPath(HOST_NAMES)}"` }),
        ...env,
      },
    });
    let output = "";
    for (const stream of [child.stdout!, child.stderr!]) stream.on("data", (chunk) => (output += chunk));
    return { child, output: () => output };
  }

  return {
    directory,
    offset,
    port,
    translate,

    /** Runs a script to its end, checks its exit code, and returns its standard output and standard error together. */
    async run(script: string, place: Place & { readonly exitCode?: number } = {}): Promise<string> {
      const { child, output } = launch(script, place);
      const [code] = await once(child, "close");
      expect(code, `${script}\n${output()}`).toBe(place.exitCode ?? 0);
      return output().trim();
    },

    /**
     * Starts a script whose last `quorate` command keeps running, and waits until its output matches `until`. By default, it
     * waits until a replica is ready.
     */
    async serve(script: string, place: Place & { readonly until?: RegExp } = {}) {
      const { child, output } = launch(script.replace(/^(.*\n)?(quorate )/s, "$1exec $2"), place);
      const stop = () => endProcess(child);
      atEnd(stop);
      const { until = /"msg":"ready"/ } = place;
      const describe = () => `${script}\n${output()}`;
      await waitUntil(() => until.test(output()) || child.exitCode !== null, describe, WAIT_MS);
      expect(child.exitCode, describe()).toBeNull();
      return { output, stop, kill: () => endProcess(child, "SIGKILL"), interrupt: () => endProcess(child, "SIGINT") };
    },
  };
}

export type Shell = Awaited<ReturnType<typeof openShell>>;
