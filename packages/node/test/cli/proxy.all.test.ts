// The command of docs/proxy.md, in front of real replicas that fail.
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import { issueCertificate, makeAuthority } from "@quorate/replica/open";
import {
  atEnd,
  endProcess,
  freePorts,
  pause,
  RespClient,
  scaled,
  startProcess,
  temporaryDirectory,
  waitUntil,
} from "@quorate/test-kit";
import { quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { startProxy } from "@quorate/test-kit/proxy";
import { expect, it } from "vitest";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { run } from "./run.ts";

const page = readFileSync(new URL("../../../../docs/proxy.md", import.meta.url), "utf8");
const reference = readFileSync(new URL("../../../../docs/reference/proxy.md", import.meta.url), "utf8");
const WAIT_MS = 120_000;

it("clients of the proxy notice no freeze, stop or kill of their replica", async () => {
  const cluster = await startProcessCluster();
  const [port, metricsPort] = await freePorts(2);
  const ports = { 6380: port, 6381: metricsPort, 7001: cluster.redisPort(0), 7002: cluster.redisPort(1) };
  const line = /^quorate (proxy .*)$/m.exec(page)![1]!.replace(/\d{4}/g, (shown) => String(Reflect.get(ports, shown)));
  const proxy = startProcess([...(await quorateCommand()), ...line.split(" ")]);
  const get = (path: string): Promise<string> =>
    fetch(`http://127.0.0.1:${metricsPort}${path}`).then((response) => response.text(), String);
  await waitUntil(async () => (await get("/readyz")) === "ok\n", "the proxy", WAIT_MS);

  const counts: number[] = [];
  const loops: Promise<void>[] = [];
  let isOver: boolean = false;
  let failure: unknown;
  atEnd(() => void (isOver = true));
  const work = async (at: number): Promise<void> => {
    const producer = await RespClient.connect(port!);
    const worker = await RespClient.connect(port!);
    for (let count = 1; !isOver; counts[at] = count++, await pause(100)) {
      worker.send(["BLPOP", `jobs ${at}`, "0"]);
      producer.send(["MULTI"], ["INCR", `count ${at}`], ["RPUSH", `jobs ${at}`, String(count)], ["EXEC"]);
      expect((await producer.replies(4)).at(-1)).toBe(`[:${count} :1]`);
      expect(await worker.reply()).toBe(`["jobs ${at}" "${count}"]`);
    }
  };
  const addClients = () => loops.push(work(counts.push(0) - 1).catch((error) => void (failure ??= error)));
  const progress = async (): Promise<void> => {
    const before = [...counts];
    await waitUntil(
      () => failure !== undefined || counts.every((count, at) => count > before[at]! + 1),
      "progress",
      WAIT_MS,
    );
    expect(failure).toBeUndefined();
  };
  const allReady = async (): Promise<boolean> => {
    await progress();
    return (await get("/metrics")).match(/^quorate_proxy_replica_ready.* 1$/gm)?.length === 3;
  };

  addClients();
  await waitUntil(allReady, "the replica that the command does not name", WAIT_MS);
  addClients();
  await progress();
  cluster.process(0).kill("SIGSTOP");
  await progress();
  cluster.process(0).kill("SIGCONT");
  await waitUntil(allReady, "the frozen replica", WAIT_MS);
  await cluster.stop(1);
  await progress();
  await cluster.start(1);
  await waitUntil(allReady, "the stopped replica", WAIT_MS);
  await cluster.kill(2);
  await progress();

  isOver = true;
  await Promise.all(loops);
  expect(failure).toBeUndefined();
  const metrics = await get("/metrics");
  expect(metrics).toMatch(/^quorate_proxy_switches_total\S* [1-9]/m);
  await endProcess(proxy);
  expect(proxy.exitCode).toBe(EXIT.ok);
});

it("the proxy of the guide serves TLS and cluster mode, and reloads only a valid certificate", async () => {
  const cluster = await startProcessCluster({ replicas: 1 });
  const folder = temporaryDirectory("proxy");
  const authority = makeAuthority("test", 1);
  const replace = (host: string): void => {
    const { cert, key } = issueCertificate(authority, { kind: "server", hosts: [host] }, 1);
    writeFileSync(join(folder, "tls.crt"), cert);
    writeFileSync(join(folder, "tls.key"), key);
  };
  replace("first");
  const [port, metricsPort] = await freePorts(2);
  const flags = [...page.matchAll(/--(?:tls-\w+|advertise) [\w.:]+|--cluster-mode/g)].flatMap(([text]) =>
    text.split(" "),
  );
  const addresses = ["--listen", `127.0.0.1:${port}`, "--metrics", `127.0.0.1:${metricsPort}`];
  const command = [
    ...(await quorateCommand()),
    "proxy",
    ...addresses,
    ...flags,
    `redis://127.0.0.1:${cluster.redisPort(0)}`,
  ];
  const proxy = startProcess(command, { cwd: folder, stdio: ["ignore", "pipe", "pipe"] });
  let log = "";
  proxy.stderr!.on("data", (text) => (log += text));
  expect(String(await once(proxy.stdout!, "data"))).toContain("rediss://");
  const open = (servername: string) => {
    const socket = connect({ host: "127.0.0.1", port: port!, servername, ca: authority.cert });
    atEnd(() => socket.destroy());
    return async (): Promise<string> => {
      socket.write("CLUSTER NODES\r\n");
      return String(await once(socket, "data"));
    };
  };
  const early = open("first");
  expect(await early()).toContain(" proxy.example.com:6380@");

  replace("second");
  await waitUntil(
    () => log.includes("certificate reloaded"),
    () => log,
    WAIT_MS,
  );
  writeFileSync(join(folder, "tls.key"), "broken");
  await waitUntil(
    () => log.includes("keeps its certificate"),
    () => log,
    WAIT_MS,
  );
  expect([await open("second")(), await early()]).toEqual(Array(2).fill(expect.stringContaining("myself")));

  const metrics = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
  expect(new Set(metrics.match(/quorate_proxy_\w+/g))).toEqual(new Set(reference.match(/quorate_proxy_\w+/g)));
  await endProcess(proxy);
  expect(proxy.exitCode).toBe(EXIT.ok);
});

it("many connections exhaust no sessions, and survive a switch and restarts of the proxy", {
  timeout: 10 * WAIT_MS,
}, async () => {
  const cluster = await startProcessCluster({ durability: "os" });
  let proxy = await startProxy(cluster);
  const { port } = proxy;
  const inRow = scaled({ small: 20, all: 20, long: 20_000 });
  const atOnce = scaled({ small: 20, all: 20, long: 5000 });
  const lanes = Math.ceil(inRow / 400);
  const connectInRow = async (lane: number): Promise<void> => {
    for (let count = 1; count <= inRow / lanes; count++) {
      const client = await RespClient.connect(port, undefined, () => {});
      expect(await client.run("INCR", `lane ${lane}`).finally(() => client.close())).toBe(`:${count}`);
    }
  };
  await Promise.all(Array.from({ length: lanes }, (_, lane) => connectInRow(lane)));
  const direct = await RespClient.connect(cluster.redisPort(2));
  await waitUntil(async () => (await direct.run("SESSION.LIST")) === "[]", "the end of all sessions", 2 * WAIT_MS);

  const clients: RespClient[] = [];
  const writeAll = async (key: string): Promise<void> => {
    while (clients.length < atOnce) clients.push(await RespClient.connect(port));
    const replies = new Set(await Promise.all(clients.map((client) => client.run("INCR", key))));
    expect([...replies].filter((reply) => !reply.startsWith(":"))).toEqual([]);
    expect([replies.size, await direct.run("GET", key)]).toEqual([atOnce, `"${atOnce}"`]);
  };
  await writeAll("burst");
  await Promise.all([writeAll("switch"), cluster.kill(0)]);
  for (const signal of ["SIGTERM", "SIGKILL"] as const) {
    await endProcess(proxy.process, signal);
    for (const client of clients.splice(0)) client.close();
    proxy = await startProxy(cluster, { port });
    await writeAll(signal);
  }
});

it.each([
  ["redis://ann:secret@a:1", "give them to the clients"],
  ["redis://a:1/2", "is not the URL of a replica"],
  ["redis://a:1 rediss://b:1", "for all replicas or for none"],
  ["--tls-key tls.key redis://a:1", "give both options or neither"],
  ["--tls-certificate missing.crt --tls-key missing.key redis://a:1", "cannot read missing.crt"],
  ["--advertise a:1 redis://a:1", "give both options or neither"],
])("quorate proxy refuses %s", async (urls, advice) => {
  const { code, stderr } = await run("proxy", ...urls.split(" "));
  expect([code, stderr.includes(advice), stderr.includes("secret")]).toEqual([EXIT.usage, true, false]);
});
