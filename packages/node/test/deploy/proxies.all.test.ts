// Runs the files of deploy/proxies in front of a cluster with TLS. Only their addresses and paths are replaced.
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { userInfo } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { issueCertificate } from "@quorate/replica/open";
import { atEnd, endProcess, freePorts, startProcess, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { WebSocket } from "ws";
import { HOST, startSecure } from "../cli/secure-cluster.ts";

const NAME = "db.example.com";
const PROXIES = [
  { program: "haproxy", file: "haproxy.cfg", flags: () => ["-db", "-f"] },
  { program: "nginx", file: "nginx.conf", flags: (dir: string) => ["-e", join(dir, "log"), "-g", "daemon off;", "-c"] },
];

for (const { file, flags, program } of PROXIES) {
  const isMissing = spawnSync(program, ["-v"]).status !== 0;
  it.skipIf(isMissing)(`${program} serves Redis, HTTP, watches and WebSockets, also without one replica`, async () => {
    const { authority, client, dir, open, ports, replicas, token } = await startSecure(
      ["a", "b", "c"],
      ["init", "--hosts", NAME],
    );
    const [redis, passed, ended] = (await freePorts(3)) as [number, number, number];
    const { cert, key } = issueCertificate(authority, { kind: "server", hosts: [NAME] }, 1);
    writeFileSync(join(dir, "public.crt"), cert);
    writeFileSync(join(dir, "public.key"), key);
    const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${dir};`);
    const portOf = (member: string, server: number) => ports[3 * (Number(member) - 1) + server];
    const config = readFileSync(new URL(`../../../../deploy/proxies/${file}`, import.meta.url), "utf8")
      .replace(
        /10\.0\.0\.(\d):7001( port 8001)?/g,
        (_, at, check) => `${HOST}:${portOf(at, 0)}${check ? ` port ${portOf(at, 1)}` : ""}`,
      )
      .replace(/10\.0\.0\.(\d):8001/g, (_, at) => `${HOST}:${portOf(at, 1)}`)
      .replace(
        /(bind :|listen |127\.0\.0\.1:)(6379|8443|443)\b/g,
        (_, word: string, port: "6379" | "8443" | "443") =>
          `${/^[a-z]+ /.exec(word)?.[0] ?? ""}${HOST}:${{ 6379: redis, 8443: passed, 443: ended }[port]}`,
      )
      .replace(/\/etc\/quorate|\/run/g, dir)
      .replace("www-data", userInfo().uid === 0 ? "root" : userInfo().username)
      .replace("access_log off;", `access_log off; ${temporary.join(" ")}`);
    writeFileSync(join(dir, file), config);
    const proxy = startProcess([program, ...flags(dir), join(dir, file)], { stdio: ["ignore", "ignore", "pipe"] });
    // SIGKILL would leave the workers of nginx.
    atEnd(() => endProcess(proxy));
    let log = "";
    proxy.stderr!.on("data", (bytes) => (log += bytes));
    const tls = { ca: authority.cert, servername: NAME };
    await waitUntil(
      () =>
        open(redis, tls).then(
          () => true,
          () => false,
        ),
      () => `${program}: ${log}`,
    );

    const useRedis = async (): Promise<void> =>
      expect(await (await open(redis, { ...tls, ...client("admin") })).ask("SET a 1")).toBe("+OK\r\n");
    const useHttp = async (port: number, path: string): Promise<void> => {
      const headers = {
        host: `${NAME}:${port}`,
        origin: `https://${NAME}:${port}`,
        authorization: `Bearer ${token}`,
        "content-type": "application/octet-stream",
      };
      const send = async (method: string, path: string, body?: string): Promise<IncomingMessage> =>
        (
          await once(request({ ...tls, host: HOST, port, method, path, headers, agent: false }).end(body), "response")
        )[0];
      const watch = await send("GET", "/v1/watch?key=watched");
      let events = "";
      watch.on("data", (bytes) => (events += bytes)).on("error", () => {});
      const socket = new WebSocket(`wss://${HOST}:${port}/v1/ws`, { ...tls, headers });
      await once(socket, "open");
      socket.send(JSON.stringify({ id: 1, kind: "command", words: ["SET", "watched", "1"] }));
      expect(String((await once(socket, "message"))[0])).toContain('"reply":"OK"');
      await waitUntil(() => events.includes("watched"), "the event of the watch");
      socket.terminate();
      watch.destroy();
      // Above the default limit of nginx.
      const value = "v".repeat(1_100_000);
      expect((await send("PUT", path, value)).resume().statusCode).toBeLessThan(300);
      expect((await text(await send("GET", path))).includes(value)).toBe(true);
    };
    const useAll = async (): Promise<void> => {
      for (const _ of replicas) await useRedis();
      for (const port of program === "nginx" ? [passed, ended] : [passed]) await useHttp(port, "/v1/kv/a%2Fb");
    };
    await useAll();
    replicas[0]!.signal("SIGTERM");
    await replicas[0]!.code;
    await useAll();
    if (program === "haproxy")
      await waitUntil(
        () => /redis\/a is DOWN/.test(log),
        () => log,
      );
    expect(log).not.toMatch(/(redis|https)\/[bc] is DOWN.*(SSL|status)/);
  });
}
