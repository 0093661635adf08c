// Replicas with a join secret on loopback. Each has a folder that stands for its volume.
import { once } from "node:events";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { atEnd, freePorts, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { expect } from "vitest";
import { start } from "../cli/run.ts";

export const TOKENS = { secret: "s".repeat(32), admin: "a".repeat(32), monitor: "m".repeat(32) };
const NAMES = ["a", "b", "c", "d", "e"];
const WITHIN_MS = 120_000;

export interface Started {
  readonly output: { readonly stderr: string };
  readonly code: Promise<number | null>;
  /** Terminates the replica: kills it if it is a separate process, and stops it if it runs in this process. */
  end(): Promise<unknown>;
}

export type InitialMembers = Awaited<ReturnType<typeof createInitialMembers>>;

export async function createInitialMembers({ initialMembers = "abc", inProcess = false, env = {} } = {}) {
  const directory = temporaryDirectory("bootstrap");
  const ports = await freePorts(2 * NAMES.length);
  const command = inProcess ? [] : await quorateCommand();
  const path = (...names: string[]) => join(directory, ...names);
  const peer = (name: string) => `127.0.0.1:${ports[2 * NAMES.indexOf(name)]}`;
  const http = (name: string) => `127.0.0.1:${ports[2 * NAMES.indexOf(name) + 1]}`;
  for (const [name, token] of Object.entries(TOKENS)) writeFileSync(path(name), `${token}\n`);
  const running = new Map<string, Started>();

  const argsOf = (name: string, flags: readonly string[]) => [
    ...["start", "--member", name, "--peers-listen", peer(name), "--http-listen", http(name)],
    ...["--genesis", path(name, "genesis.json"), "--key", path(name, "key.pem"), "--data", path(name, "data")],
    ...Object.keys(TOKENS).flatMap((file) => [`--join-${file}`, path(file)]),
    ...[
      "--join-members",
      [...initialMembers].map((one) => `${one}=${peer(one)}`).join(","),
      "--join-address",
      peer(name),
    ],
    ...flags,
  ];
  const get = (name: string, route: string, token = "") =>
    fetch(`http://${http(name)}${route}`, { headers: token === "" ? {} : { authorization: `Bearer ${token}` } }).then(
      async (response) => ({ status: response.status, text: await response.text() }),
      () => ({ status: 0, text: "" }),
    );
  const logOf = (name: string) => running.get(name)?.output.stderr ?? "";
  const ask = async (name: string, ...words: string[]) => {
    const { code, output } = start(words, {
      env: { QUORATE_URL: `http://${http(name)}`, QUORATE_TOKEN: TOKENS.admin },
    });
    return { code: await code, ...output };
  };

  return {
    path,
    peer,
    url: (name: string) => `http://${http(name)}`,
    get,
    logOf,
    ask,
    start(name: string, ...flags: string[]): Started {
      const started = inProcess
        ? startHere(argsOf(name, flags), env)
        : startChild([...command, ...argsOf(name, flags)]);
      running.set(name, started);
      return started;
    },
    end: (names: string) => Promise.all([...names].map((name) => running.get(name)!.end())),
    lose: (name: string) => rmSync(path(name), { recursive: true }),
    async ready(names: string): Promise<void> {
      for (const name of names)
        await waitUntil(
          async () => (await get(name, "/readyz")).status === 200,
          () => logOf(name),
          WITHIN_MS,
        );
    },
    /** Waits until the replica's `/readyz` endpoint reports a reason for not being ready that matches `why`. */
    async waits(name: string, why: RegExp): Promise<void> {
      await waitUntil(
        async () => why.test((await get(name, "/readyz")).text),
        () => `${why}\n${logOf(name)}`,
        WITHIN_MS,
      );
    },
    logs: (name: string, line: RegExp) =>
      waitUntil(
        () => line.test(logOf(name)),
        () => `${line}\n${logOf(name)}`,
        WITHIN_MS,
      ),
    async members(name: string): Promise<string> {
      const { members } = JSON.parse((await ask(name, "member", "list", "--json")).stdout);
      return members
        .map((member: { name: string }) => member.name)
        .sort()
        .join("");
    },
    clusterOf: (name: string): string | undefined =>
      existsSync(path(name, "genesis.json"))
        ? JSON.parse(readFileSync(path(name, "genesis.json"), "utf8")).clusterId
        : undefined,
  };
}

export async function formed(initialMembers = "abc"): Promise<InitialMembers> {
  const cluster = await createInitialMembers({ initialMembers, inProcess: true });
  for (const name of initialMembers) cluster.start(name);
  await cluster.ready(initialMembers);
  expect((await cluster.ask("a", "call", "SET", "k", "kept")).stdout).toBe("OK\n");
  return cluster;
}

export const valueAt = async (cluster: InitialMembers, name: string) =>
  (await cluster.ask(name, "call", "GET", "k")).stdout;

function startHere(args: readonly string[], env: Readonly<Record<string, string>>): Started {
  const { code, output, signal } = start(args, { env });
  const end = () => {
    signal("SIGTERM");
    return code;
  };
  atEnd(end);
  return { code, output, end };
}

function startChild(command: readonly string[]): Started {
  const child = startProcess(command, { stdio: ["ignore", "ignore", "pipe"] });
  const output = { stderr: "" };
  child.stderr!.on("data", (chunk) => {
    output.stderr += chunk;
  });
  const code = once(child, "close").then(([code]) => code as number | null);
  const end = () => {
    child.kill("SIGKILL");
    return code;
  };
  return { code, output, end };
}
