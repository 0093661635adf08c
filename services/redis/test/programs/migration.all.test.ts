// Runs docs/redis-migration.md: an application moves from Redis into a secure cluster and back, under load. The import, a replica and
// the link are killed in each phase.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { atEnd, endProcess, freePorts, startProcess, waitUntil } from "@quorate/test-kit";
import { Redis } from "ioredis";
import { expect, it } from "vitest";
import { blocksOf } from "../../../../packages/node/test/cli/console-examples.ts";
import { openShell, readPage } from "../../../../packages/node/test/cli/page-shell.ts";
import { hasServers, openProxy, startServer, write } from "../migration/servers.ts";

const APP = join(import.meta.dirname, "processes/moving_app.mjs");
const WAIT_MS = 180_000;
const PASSWORD = "secret-of-redis";

it.runIf(hasServers)(
  "BullMQ, a stream consumer and sessions move in and back despite kills",
  { timeout: 900_000 },
  async () => {
    const [setUp, check, file, follow, verify, block, certificate, replicate, moveBack, save] = blocksOf(
      readPage("docs/redis-migration.md"),
    ) as [string, ...string[]];
    const shell = await openShell();
    const at = (name: string): string => join(shell.directory, name);
    await shell.run(blocksOf(readPage("docs/tls.md"))[0]!);
    const startReplica = (machine: number) =>
      shell.serve(`quorate start --config cluster/${"abc"[machine - 1]}/quorate.yaml`, { machine });
    const replicas = await Promise.all([1, 2, 3].map(startReplica));
    const restart = async (machine: number): Promise<void> => {
      await replicas[machine - 1]!.kill();
      replicas[machine - 1] = await startReplica(machine);
    };

    const [tlsPort] = await freePorts(1);
    const redis = await startServer("redis-server", {
      ...{ dir: shell.directory, "tls-port": String(tlsPort), "tls-auth-clients": "no" },
      ...{ "tls-cert-file": at("cluster/a/tls.crt"), "tls-key-file": at("cluster/a/tls.key") },
    });
    await write(redis, ["ACL", "SETUSER", "mover", "on", `>${PASSWORD}`, "+psync", "+replconf", "+info"]);
    await write(redis, ["EVAL", "for i = 1, 20000 do redis.call('SET', 'user:' .. i, i) end", "0"]);
    await write(redis, ["CONFIG", "SET", "requirepass", PASSWORD], ["SAVE"]);
    const fromRedis = await openProxy(tlsPort!);
    const fromCluster = await openProxy(shell.port(7000));
    const names = {
      "old.example:6379": `127.0.0.1:${redis.port}`,
      "10.0.0.1 7001": `127.0.0.1 ${fromCluster.port}`,
      "/etc/redis": shell.directory,
    };
    const run = (script: string | undefined) => shell.run(`${setUp}\n${script}`, { names });
    const startImport = (until: RegExp) => {
      const source = `import rediss://mover@127.0.0.1:${fromRedis.port}`;
      return shell.serve(`${setUp}\n${follow!.replace("import $OLD", source)}`, { names, until });
    };

    const added = new Set<string>();
    const done = new Set<string>();
    const startApp = (options: object, name: string) => {
      const child = startProcess([process.execPath, APP, JSON.stringify(options), name], {
        stdio: ["ignore", "pipe", "inherit"],
      });
      createInterface(child.stdout!).on("line", (line) =>
        (line.startsWith("added") ? added : done).add(line.replace(/^\w+ /, "")),
      );
      return child;
    };
    const works = async (): Promise<void> => {
      const before = done.size;
      await waitUntil(() => done.size > before + 30, "the application", WAIT_MS);
    };
    const OLD = { port: redis.port, password: PASSWORD };
    const NEW = {
      port: shell.port(7000, 3),
      password: readFileSync(at("cluster/admin.token"), "utf8").trim(),
      tls: { ca: readFileSync(at("cluster/ca.crt"), "utf8") },
    };
    const old = new Redis(OLD);
    atEnd(() => old.disconnect());
    const isLinked = async () => /master_link_status:up/.test(await old.info("replication"));

    expect(await run(check)).toContain("can copy 20000 of 20000 keys");
    expect(await run(file!.replace("dump.rdb", "dump.rdb --dry-run"))).toContain("can copy");
    let app = startApp(OLD, "first");
    await works();

    // The first copy. `rdb-key-save-delay` keeps Redis in the transfer until the link is cut.
    await old.config("SET", "rdb-key-save-delay", 1000);
    let importer = await startImport(/receiving/);
    await waitUntil(
      async () => /rdb_bgsave_in_progress:1/.test(await old.info("persistence")),
      "the transfer",
      WAIT_MS,
    );
    await old.config("SET", "rdb-key-save-delay", 0);
    fromRedis.cut();
    const observer = new Redis(NEW).on("error", () => {});
    atEnd(() => observer.disconnect());
    await waitUntil(async () => (await observer.dbsize().catch(() => 0)) > 0, importer.output, WAIT_MS);
    await importer.kill();
    importer = await startImport(/./);
    await restart(1);
    const shows = (pattern: RegExp) => {
      const { length } = importer.output();
      return waitUntil(() => pattern.test(importer.output().slice(length)), importer.output, WAIT_MS);
    };
    await shows(/caught up/);

    // The stream of commands. The sessions of this phase are renewed long before the cluster learns of that.
    await importer.kill();
    await works();
    importer = await startImport(/offset/);
    fromRedis.cut();
    await restart(1);
    await shows(/caught up/);
    expect(await run(verify)).toMatch(/\d+ keys are equal/);

    await shows(/caught up/);
    const blockedAt = performance.now();
    await run(block);
    await importer.interrupt();
    const pauses = [performance.now() - blockedAt];
    await waitUntil(() => /move the clients now/.test(importer.output()), importer.output);
    await endProcess(app, "SIGKILL");
    expect(await run(verify)).toMatch(/\d+ keys are equal/);
    app = startApp(NEW, "second");
    await works();

    // The way back: the link is cut during the file and after it, and so is the replica.
    await run(`${certificate}\n${replicate}`);
    await waitUntil(
      async () => /master_sync_in_progress:1|link_status:up/.test(await old.info("replication")),
      "the file",
      WAIT_MS,
    );
    fromCluster.cut();
    await waitUntil(isLinked, "the link", WAIT_MS);
    await restart(1);
    await waitUntil(isLinked, "the link", WAIT_MS);
    await works();
    await endProcess(app, "SIGKILL");
    const stoppedAt = performance.now();
    await run(moveBack);
    pauses.push(performance.now() - stoppedAt);
    expect(await run(verify)).toMatch(/\d+ keys are equal/);
    await run(`${save}\nredis-check-rdb export.rdb`);

    startApp(OLD, "drain");
    const missing = () => [...added].filter((item) => !item.startsWith("session") && !done.has(item));
    await waitUntil(
      () => missing().length === 0,
      () => `the items ${missing()}`,
      WAIT_MS,
    );
    const sessions = [...added].filter((item) => item.startsWith("session")).map((item) => item.replace(" ", ":"));
    expect(await old.exists(sessions)).toBe(sessions.length);
    expect(await old.keys("abandoned:*")).toEqual([]);
    console.log(`${added.size} items; the switches took ${pauses.map(Math.round).join(" and ")} ms`);
  },
);
