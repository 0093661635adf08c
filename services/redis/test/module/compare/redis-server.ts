// A real redis-server to compare with, on a free loopback port and without persistence. It ends with the test that starts
// it, or with the file if it is started in `beforeAll`.

import { type ChildProcess, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { endProcess, freePorts, RespClient, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";

const installed = (version: string): string =>
  join(import.meta.dirname, `../../../../../.campaign/redis-${version}/bin/redis-server`);
const INSTALLED = installed("7.4");

/** The path of a Redis 8 server, for testing commands and clients that are newer than Redis 7.4. `.ci/install` installs it. */
export const REDIS_8: string = installed("8");
export const hasRedis8: boolean = existsSync(REDIS_8);

/** The path of the newest Valkey server. `.ci/install` installs it. */
export const VALKEY: string = join(import.meta.dirname, "../../../../../.campaign/valkey/bin/valkey-server");

/**
 * The reference server program: Redis 7.4 in the folder where `.ci/run` installs it, or else `redis-server` from the PATH. It is
 * installed separately because distributions ship other versions than the one that Quorate follows.
 */
const REDIS_SERVER = existsSync(INSTALLED) ? INSTALLED : "redis-server";

/** Whether the installed redis-server is version 7.4, whose replies Quorate reproduces. */
export const hasReference = (): boolean => redisVersion()?.startsWith("7.4.") === true;

/** The version of the installed redis-server, or undefined if there is none. */
export function redisVersion(): string | undefined {
  const { stdout } = spawnSync(REDIS_SERVER, ["--version"], { encoding: "utf8" });
  return /v=(\S+)/.exec(stdout ?? "")?.[1];
}

/**
 * The memory limit of the Redis process. A random argument can make Redis allocate any amount of memory; with this limit, it
 * exits instead.
 */
const MEMORY_KIB_MAX = 4 * 1024 * 1024;

export class RedisServer {
  readonly port: number;
  readonly #process: ChildProcess;

  private constructor(port: number, child: ChildProcess) {
    this.port = port;
    this.#process = child;
  }

  static async start(settings: Readonly<Record<string, string>> = {}, program = REDIS_SERVER): Promise<RedisServer> {
    const [port = 0] = await freePorts(1);
    const dir = temporaryDirectory("redis");
    const options = { port, bind: "127.0.0.1", dir, save: "", appendonly: "no", ...settings };
    const args = Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)]);
    const limited = `ulimit -v ${MEMORY_KIB_MAX}; exec "$0" "$@"`;
    const server = new RedisServer(port, startProcess(["sh", "-c", limited, program, ...args]));
    await waitUntil(() => server.#serves(), "redis-server");
    return server;
  }

  /** Kills the server now, instead of at the end of the test. */
  stop(): Promise<void> {
    return endProcess(this.#process, "SIGKILL");
  }

  async #serves(): Promise<boolean> {
    try {
      const client = await RespClient.connect(this.port);
      const reply = await client.run("PING");
      client.close();
      return reply === "PONG" || reply.startsWith("-NOAUTH");
    } catch {
      return false;
    }
  }
}
