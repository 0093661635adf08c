import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type ConnectionOptions, connect } from "node:tls";
import { issueCertificate } from "@quorate/replica/open";
import { freePorts, temporaryDirectory } from "@quorate/test-kit";
import { expect, onTestFinished } from "vitest";
import { run, start } from "./run.ts";

export const HOST = "127.0.0.1";

/** Creates a cluster with --secure, and starts its replicas in this process. */
export async function startSecure(names: readonly string[], verb: readonly string[] = ["init"]) {
  const root = temporaryDirectory("secure");
  const dir = join(root, "cluster");
  const ports = await freePorts(3 * names.length);
  const members = names.map((name, at) => `${name}=${HOST}:${ports[3 * at + 2]}`).join(",");
  const made = await run(...verb, "--members", members, "--dir", dir, "--secure");
  expect(made.code, made.stderr).toBe(0);
  const read = (name: string): string => readFileSync(join(dir, name), "utf8");
  const replicas = names.map((name, at) => {
    const listen = ["--redis-listen", `${HOST}:${ports[3 * at]}`, "--http-listen", `${HOST}:${ports[3 * at + 1]}`];
    return start(["start", "--config", join(dir, name, "quorate.yaml"), ...listen]);
  });
  onTestFinished(async () => {
    for (const replica of replicas) replica.signal("SIGTERM");
    await Promise.all(replicas.map(({ code }) => code));
  });
  await Promise.all(replicas.map((replica) => replica.sent("ready")));
  const [redis, http] = ports as [number, number];
  const authority = { cert: read("ca.crt"), key: read("ca.key") };
  const token = read("admin.token").trim();
  const remote = ["--url", `https://${HOST}:${http}`, "--cacert", join(dir, "ca.crt")];
  const open = async (port: number, options: ConnectionOptions = {}) => {
    const socket = connect({ host: HOST, port, ca: authority.cert, ...options });
    onTestFinished(() => void socket.destroy());
    let session: Buffer | undefined;
    socket.on("session", (ticket) => {
      session = ticket;
    });
    await once(socket, "secureConnect");
    const ask = async (line: string): Promise<string> => {
      socket.write(`${line}\r\n`);
      return String((await once(socket, "data"))[0]);
    };
    return { socket, ask, session: () => session };
  };
  return {
    ...{ root, dir, made, read, redis, http, authority, token, remote, open },
    ports,
    replicas,
    log: () => replicas[0]!.output.stderr,
    client: (user: string, days = 1) => issueCertificate(authority, { kind: "client", user }, days),
    admin: async (...words: string[]) =>
      expect(await run("call", ...remote, "--token", token, ...words)).toMatchObject({ code: 0 }),
    /**
     * Sends a read to the Redis server and to the HTTP server with these TLS options. Returns the start of the Redis reply, and
     * the HTTP status.
     */
    reads: async (options: ConnectionOptions) => [
      (await (await open(redis, options)).ask("DBSIZE")).slice(0, 7).trim(),
      (await (await open(http, options)).ask("GET /v1/status HTTP/1.1\r\nhost: localhost\r\n")).slice(9, 12),
    ],
  };
}
