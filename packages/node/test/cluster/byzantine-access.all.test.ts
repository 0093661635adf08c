// Signed-command mode with real signatures. The adversary has the key and the process of r4, and sees each command of the log.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cmd, connect } from "@quorate/client";
import type { ClusterReport, MembersReport } from "@quorate/client/api";
import { generateUserKey, importUserKey, keyUser } from "@quorate/client/keys";
import type { Command } from "@quorate/core";
import { bytesOf, printReply } from "@quorate/machine";
import {
  Connection,
  type ConnectionHandler,
  createAccess,
  forwardingRefusal,
  type RunningReplica,
  type Submission,
  tokenHash,
  tryCall,
} from "@quorate/server";
import { atEnd, freeOffset, freePorts, RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { splitLine } from "@quorate/test-kit/driver";
import { expect, it, vi } from "vitest";
import { start } from "../cli/run.ts";
import { openRealCluster } from "../client/real-cluster.ts";

const PAGE = readFileSync(new URL("../../../../docs/byzantine-access.md", import.meta.url), "utf8");
const SHOP_TOKEN = "s".repeat(32);
const EVE_TOKEN = "e".repeat(32);

async function open(hasUsers = true) {
  const directory = temporaryDirectory("keys");
  const admin = await generateUserKey();
  const app = await generateUserKey();
  const keyFile = join(directory, "admin.key");
  writeFileSync(keyFile, admin.pem, { mode: 0o600 });
  const users = [
    `admin KEY ${admin.publicKey} +@all`,
    `app KEY ${app.publicKey} +@read +@write`,
    `shop MEMBER r1 TOKENHASH ${tokenHash(SHOP_TOKEN)} +@all`,
    `eve MEMBER r4 TOKENHASH ${tokenHash(EVE_TOKEN)} +@hash`,
  ].map(splitLine);
  const operators = { keys: [admin.publicKey], threshold: 1 };
  const cluster = await openRealCluster({
    replicas: 4,
    byzantine: 1,
    durability: "memory",
    operators,
    users: hasUsers ? users : undefined,
  });
  await cluster.ready();
  return { admin, app, cluster, keyFile, quorate: commandAt(cluster.urls, keyFile) };
}

/**
 * Returns a function that runs `quorate` against these URLs and returns its output. By default, the command signs with the key in
 * `keyFile`.
 */
function commandAt(urls: readonly string[], keyFile: string) {
  return async (words: readonly string[], env: Record<string, string> = { QUORATE_USER_KEY: keyFile }) => {
    const { code, output } = start(words, {
      env: { QUORATE_URL: words[0] === "vote" ? urls.join(",") : urls[0]!, ...env },
    });
    await code;
    return (output.stdout + output.stderr).trim();
  };
}

const commandOf = (user: string, line: string): Command => ({
  words: splitLine(line).map(bytesOf),
  user,
  notAfter: 2 ** 46,
  session: undefined,
  clientSignature: undefined,
});

const log = (replica: RunningReplica, command: Command | Submission): Promise<string> =>
  new Promise((resolve) =>
    replica.submit(command as Submission, (outcome) =>
      resolve(outcome.kind === "reply" ? printReply(outcome.reply) : outcome.kind),
    ),
  );

it("a member's key and process create no user, act for no other user, repeat nothing and change no member", async () => {
  const { app, cluster, quorate } = await open();
  const spies = [0, 1, 2, 3].map((index) => vi.spyOn(cluster.replica(index), "submit"));
  const client = connect(cluster.urls, keyUser({ user: "app", key: app }));
  expect([await client.incr("n"), await client.set("large", "x".repeat(400_000))]).toEqual([1, true]);
  expect(await quorate(["call", "INCR", "n"])).toBe("(integer) 2");
  expect(await quorate(["call", "INCR", "n"], { QUORATE_TOKEN: SHOP_TOKEN })).toBe("(integer) 3");
  const seen = spies.flatMap(({ mock }) => mock.calls.map(([submission]) => submission));
  expect(seen.filter(({ clientSignature }) => clientSignature !== undefined).length).toBeGreaterThan(3);

  const adversary = cluster.replica(3);
  for (const submission of seen) await log(adversary, { ...submission, origin: undefined });
  const attacks = [
    `USER.SET mallory KEY ${app.publicKey} +@all`,
    "USER.SET shop MEMBER r4",
    "MEMBER.REMOVE r1 FORCE",
    "SET n 0",
    "TXN THEN 3 SET n 0",
    "TIMER.SET t 1 SET n 0",
    `SET n ${"0".repeat(300_000)}`,
    "FLUSHALL",
    "SETTING.SET rate-limit 65536",
  ];
  for (const user of ["", "admin", "app", "shop", "eve"]) {
    const replies = await Promise.all(attacks.map((line) => log(adversary, commandOf(user, line))));
    expect(replies.filter((reply) => !reply.startsWith("(error) NOPERM"))).toEqual([]);
  }
  expect(await log(adversary, commandOf("eve", "HSET own a 1"))).toBe("(integer) 1");
  expect([await client.get("n"), await client.incr("n"), cluster.replica(0).epoch.epoch]).toEqual(["3", 4, 0]);
  await client.close();
  expect(await quorate(["call", "--json", "USER.LIST"])).toContain('["admin","app","eve","shop"]');
  expect(await quorate(["call", "SESSION.LIST"])).toBe("(empty array)");
  expect(cluster.replica(0).stats()?.refusedCommands?.get("r4")).toBeGreaterThan(3 * attacks.length);
});

it("a repeated sign-in writes nothing, a password counts only at its member, and an observer speaks for no password user", async () => {
  const { admin, cluster } = await open();
  const sent = vi.fn(fetch);
  await keyUser({ user: "admin", key: admin, fetch: sent }).fetch(`${cluster.urls[3]}/v1/status`);
  const stolen = new Headers(sent.mock.calls.at(-1)![1]!.headers).get("authorization")!;
  const ask = async (index: number, authorization: string, path: string, init: RequestInit = {}): Promise<string> => {
    const headers = { authorization, "content-type": "application/json" };
    return await (await fetch(cluster.urls[index] + path, { ...init, headers })).text();
  };
  const write = { method: "POST", body: JSON.stringify({ words: ["SET", "a", "1"] }) };
  expect(await ask(0, stolen, "/v1/commands", write)).toContain("no valid signature");
  expect(await ask(0, stolen, "/v1/clients/1", { method: "DELETE" })).toContain("NOPERM");
  expect(await ask(0, stolen.replace("admin", "app"), "/v1/status")).toContain("WRONGPASS");
  const elsewhere = keyUser({ user: "admin", key: admin, cluster: "0".repeat(64) });
  expect((await elsewhere.fetch(`${cluster.urls[0]}/v1/status`)).status).toBe(401);

  const shop = `Bearer ${SHOP_TOKEN}`;
  expect(await ask(1, shop, "/v1/status")).toContain(/^NOPERM ('shop'.*)$/m.exec(PAGE)![1]);
  const invitation = { method: "POST", body: JSON.stringify({ kind: "add", name: "r5", force: true }) };
  expect(await ask(0, shop, "/v1/members", invitation)).toContain("no replica may see the token");

  for (const command of [
    commandOf("shop", "SET a 1"),
    commandOf("", "PART p 0 1 x"),
    commandOf("", "RESUME"),
    commandOf("", "SUBSCRIBERS.REPORT other a 1 0"),
  ])
    expect(forwardingRefusal(cluster.replica(0), command, ["edge"])).toMatch(/observers forward only/);
  for (const command of [
    commandOf("app", "SET a 1"),
    commandOf("", "BACKUP.DUE 1"),
    commandOf("", "LEVEL.SUPPORT 2 0123456789abcdef 00 edge"),
    commandOf("", "SUBSCRIBERS.REPORT edge a 1 0"),
  ])
    expect(forwardingRefusal(cluster.replica(0), command, ["edge"])).toBeUndefined();
  expect(await tryCall(cluster.replica(0), ["SET", "a", "1"])).toMatchObject({ error: { code: "NOPERM" } });
  expect(await tryCall(cluster.replica(0), ["SET", "a", "1"], { user: "shop" })).toMatchObject({ value: "OK" });
});

it("a repeated sign-in and repeated commands cost an honest member little, and do not make it look like a forger", async () => {
  const { app, cluster } = await open();
  const sent = vi.fn(fetch);
  const post = (words: string[], fields = {}) => ({
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ words, ...fields }),
  });
  const { fetch: signing } = keyUser({ user: "app", key: app, fetch: sent });
  for (const fields of [{}, { notAfter: 1 }])
    await signing(`${cluster.urls[3]}/v1/commands`, post(["INCR", "n"], fields));
  const [valid, expired] = sent.mock.calls.slice(-2).map(([, init]) => init!);
  const unsigned = { ...valid, body: post(["SET", "a", "1"]).body };
  const forged = { ...valid, body: String(valid!.body).replace("INCR", "DECR") };
  const submit = vi.spyOn(cluster.replica(0), "submit");
  const submissions = async (init: RequestInit): Promise<number> => {
    submit.mockClear();
    const repeat = async () => (await fetch(`${cluster.urls[0]}/v1/commands`, init)).text();
    await Promise.all(Array.from({ length: 20 }, repeat));
    return submit.mock.calls.length;
  };
  expect([await submissions(unsigned), await submissions(forged), await submissions(valid!)]).toEqual([0, 0, 8]);
  vi.spyOn(cluster.replica(0), "now").mockReturnValue(Date.now());
  expect(await submissions(expired!)).toBe(8);
  expect(cluster.replica(0).stats()?.refusedCommands?.size).toBe(0);
});

it("the signature of a key user proves its refusal in the audit log, and a password user learns no URL of another member", async () => {
  const { app, cluster, quorate } = await open();
  const client = connect(cluster.urls[0]!, { ...keyUser({ user: "app", key: app }), byzantine: 0 });
  atEnd(() => client.close());
  await expect(client.command("USER.DROP", "shop")).rejects.toMatchObject({ code: "NOPERM" });
  expect(await quorate(["call", "AUDIT.READ", "refused", "0"])).toMatch(/user\W+app\W+member\W+r1\W+via\W+client/);

  await quorate(["call", "USER.SET", "shop", "MEMBER", "r2", "MEMBER", "r3"]);
  const response = await fetch(`${cluster.urls[0]}/v1/members`, { headers: { authorization: `Bearer ${SHOP_TOKEN}` } });
  const { members } = (await response.json()) as MembersReport;
  expect(members.map(({ url }) => url)).toEqual([...cluster.urls.slice(0, 3), null]);
});

it("watches and connections end when their user loses a key, or its binding to the replica", async () => {
  const { admin, app, cluster, quorate } = await open();
  const replica = cluster.replica(0);
  const access = createAccess(replica);
  const connections = ["app", "shop"].map((user) =>
    Object.assign(new Connection({ replica, access, onBroken() {} }), { user }),
  );
  const watches = [
    await keyUser({ user: "app", key: app }).fetch(`${cluster.urls[0]}/v1/watch`),
    await fetch(`${cluster.urls[0]}/v1/watch`, { headers: { authorization: `Bearer ${SHOP_TOKEN}` } }),
  ];
  const change = async (...lines: string[]): Promise<boolean[]> => {
    for (const line of lines) expect(await quorate(["call", "USER.SET", ...line.split(" ")])).toBe("OK");
    return connections.map(({ isAllowedIn }) => isAllowedIn);
  };
  expect(await change(`app KEY ${admin.publicKey}`, "shop MEMBER r2")).toEqual([true, true]);
  expect(await change(`app NOKEYS KEY ${admin.publicKey}`, "shop NOMEMBERS MEMBER r2")).toEqual([false, false]);
  for (const watch of watches) expect(await watch.text()).toContain("not-allowed");
});

it("the commands of the page work, a key user changes the members by a vote, and an observer forwards its commands", async () => {
  const directory = temporaryDirectory("signed");
  const offset = await freeOffset(4);
  const words = /`quorate (local .*?) --dir/.exec(PAGE)![1]!.split(" ");
  const local = start([
    ...words,
    "--dir",
    directory,
    "--in-process",
    "--durability",
    "os",
    "--port-offset",
    String(offset),
  ]);
  atEnd(() => {
    local.signal("SIGINT");
    return local.code;
  });
  await waitUntil(
    () => local.output.stdout.includes("Ctrl-C"),
    () => local.output.stderr,
  );
  const urls = [1, 2, 3, 4].map((at) => `http://127.0.0.1:${8000 + offset + at}`);
  const keyFile = /QUORATE_USER_KEY=(.*)/.exec(local.output.stdout)![1]!;
  const quorate = commandAt(urls, keyFile);
  const annFile = join(directory, "ann.key");
  const calls = [...PAGE.matchAll(/^\$ quorate (call .*)\n(.*)$/gm)];
  expect(calls).toHaveLength(5);
  for (const [, line, output] of calls) {
    const expanded = line!.replace('"$(quorate key make ann.key)"', await quorate(["key", "make", annFile]));
    expect(await quorate(expanded.replace("ann.key", annFile).split(" "))).toBe(output);
  }
  const key = await importUserKey(readFileSync(annFile, "utf8"));
  for (const byzantine of [1, 0]) {
    const client = connect(urls, { ...keyUser({ user: "ann", key }), byzantine });
    atEnd(() => client.close());
    expect(await client.pipeline([cmd.set("v", "1"), cmd.incr("v"), cmd.get("v")])).toEqual([true, 2, "2"]);
    expect(await client.withLock("lock", (lease) => lease.fenced.incr("v"))).toBe(3);
    await expect(client.command("USER.LIST")).rejects.toMatchObject({ code: "NOPERM" });
  }
  const waiting = quorate(["call", "BLPOP", "jobs", "60"]);
  expect([await quorate(["call", "BLPOP", "jobs", "0.05"]), await quorate(["call", "RPUSH", "jobs", "a"])]).toEqual([
    "(nil)",
    "(integer) 1",
  ]);
  expect(await waiting).toBe('1) "jobs"\n2) "a"');
  const asShop = async (path: string): Promise<string> => {
    const authorization = `Basic ${btoa(`shop:${/PASSWORD (\w+)/.exec(PAGE)![1]}`)}`;
    return await (await fetch(urls[0] + path, { headers: { authorization } })).text();
  };
  const { replicas } = JSON.parse(await asShop("/v1/cluster")) as ClusterReport;
  expect(replicas.map(({ figures }) => figures?.member)).toEqual(["r1", "r2", "r3", "r4"]);
  expect(await asShop("/metrics")).toMatch(/^quorate_signed_command_mode\S* 1$/m);
  const { tokenKey, vote } = JSON.parse(await quorate(["member", "add", "r5", "--force", "--json"]));
  expect(await quorate(["vote", "show", String(vote)])).toContain(`MEMBER.INVITE r5 ${tokenKey}`);
  expect(await quorate(["vote", "cast", String(vote), "yes", "--key", keyFile])).toBe("approved");
  expect(await quorate(["call", "USER.SET", "shop", "MEMBER", "r5"])).toBe("OK");
  expect(await quorate(["member", "cancel", "r5"])).toContain("The operators must approve");
  const exported = { QUORATE_USER: "admin", QUORATE_USER_KEY: keyFile };
  expect(await quorate(["call", "--user-key", annFile, "GET", "greeting"], exported)).toBe('"hello"');

  const invited = JSON.parse(await quorate(["member", "add", "paris", "--observer", "--json"]));
  expect(await quorate(["vote", "cast", String(invited.vote), "yes", "--key", keyFile])).toBe("approved");
  expect(await quorate(["call", "USER.SET", "shop", "MEMBER", "paris", "TOKEN", SHOP_TOKEN])).toBe("OK");
  const atObserver = commandAt([await startObserver(invited.invitation.token)], keyFile);
  expect(await atObserver(["call", "INCR", "n"])).toBe("(integer) 1");
  expect(await atObserver(["call", "GET", "n"], { QUORATE_TOKEN: SHOP_TOKEN })).toBe('"1"');
  expect(await atObserver(["call", "INCR", "n"], { QUORATE_TOKEN: SHOP_TOKEN })).toContain("observers forward only");

  // The reports of this observer reach the members as commands of its feeder.
  const fed = JSON.parse(await quorate(["member", "add", "lyon", "--observer", "--from", "paris", "--json"]));
  expect(await quorate(["vote", "cast", String(fed.vote), "yes", "--key", keyFile])).toBe("approved");
  expect(await quorate(["call", "USER.RULES", "shop", "+subscribe", "&*"])).toBe("OK");
  expect(await quorate(["call", "USER.SET", "shop", "MEMBER", "lyon"])).toBe("OK");
  const [port] = await freePorts(1);
  await startObserver(fed.invitation.token, `127.0.0.1:${port}`);
  const subscriber = await RespClient.connect(port!);
  expect(await subscriber.run("AUTH", "shop", SHOP_TOKEN)).toBe("OK");
  expect(await subscriber.run("SUBSCRIBE", "news")).toContain("subscribe");
  await waitUntil(async () => (await quorate(["call", "PUBLISH", "news", "1"])) === "(integer) 1", "the report");
});

/** Joins an observer to the cluster with this token, waits until it is ready, and returns its HTTP URL. */
async function startObserver(token: string, redis = "off"): Promise<string> {
  const [peer, http] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const settings = ["--address", peer!, "--http-listen", http!, "--redis-listen", redis, "--durability", "os"];
  const observer = start(["join", token, "--dir", join(temporaryDirectory("observer"), "data"), ...settings]);
  atEnd(() => {
    observer.signal("SIGTERM");
    return observer.code;
  });
  await observer.sent("ready");
  return `http://${http}`;
}

it("the operators replace the lost key of the administrator, as a password user of one member", async () => {
  const { app, cluster, keyFile } = await open();
  const asShop = (...words: string[]): Promise<string> =>
    commandAt([cluster.urls[0]!], "")(["vote", ...words], { QUORATE_TOKEN: SHOP_TOKEN });
  const change = `USER.SET admin NOKEYS KEY ${app.publicKey}`;
  const opening = ["open", "system:operators", "new key", "--for", "1d", "--on-approval", change];
  expect(await asShop(...opening)).toContain("add --trust-replica");
  const id = await asShop(...opening, "--trust-replica");
  expect(await asShop("cast", id, "yes", "--key", keyFile, "--trust-replica")).toBe("approved");
});

it("the operators replace a stolen key without a user, with the commands of the page", async () => {
  const { admin, app, cluster, keyFile, quorate } = await open();
  for (const user of ["app", "shop", "eve"]) expect(await quorate(["call", "USER.SET", user, "OFF"])).toBe("OK");
  expect(await quorate(["call", "USER.SET", "admin", "NOKEYS", "KEY", app.publicKey])).toBe("OK");
  const env = { QUORATE_USER: /QUORATE_USER=(\S+)/.exec(PAGE)![1]!, QUORATE_USER_KEY: keyFile };
  let printed = "";
  for (const [, line] of PAGE.matchAll(/^quorate (vote .*)$/gm)) {
    const filled = line!.replace("NEW-PUBLIC-KEY", admin.publicKey).replace(" ID ", ` ${printed} `);
    printed = await quorate(splitLine(filled.replace("operator.key", keyFile)), env);
  }
  expect(printed).toBe("approved");
  await tryCall(cluster.replica(0), ["DBSIZE"]);
  expect(await quorate(["call", "USER.SIGNED"])).toBe("(integer) 1");
  expect(await quorate(["call", "GET", "a"], env)).toContain("NOPERM");
});

it("a read of a key user works while the blocking command of another client is in the log", async () => {
  const { app, cluster } = await open();
  const replica = cluster.replica(0);
  const [handler] = new Connection({ replica, access: replica.connections.trustedAccess, onBroken() {} }).handlers;
  vi.spyOn(Object.getPrototypeOf(handler) as ConnectionHandler, "hasOpenWrites", "get").mockReturnValue(true);
  atEnd(() => void vi.restoreAllMocks());
  expect((await keyUser({ user: "app", key: app }).fetch(`${cluster.urls[0]}/v1/votes`)).status).toBe(200);
  expect(await tryCall(cluster.replica(0), ["GET", "a"])).toMatchObject({ value: null });
});

it("quorate init --secure gives a cluster in Byzantine mode an administrator with a key", async () => {
  const directory = join(temporaryDirectory("secure"), "cluster");
  const quorate = commandAt([""], "");
  const members = [1, 2, 3, 4].map((at) => `r${at}=127.0.0.1:900${at}`).join(",");
  const { keyFile } = JSON.parse(
    await quorate(["init", "--members", members, "--dir", directory, "--byzantine", "1", "--secure", "--json"]),
  );
  const { users } = JSON.parse(readFileSync(join(directory, "genesis.json"), "utf8"));
  expect(users).toEqual([["admin", "RESET", "KEY", await quorate(["key", "make", keyFile]), "+@all"]]);
});

it("an open cluster refuses its first user, and says how to guard it", async () => {
  const { admin, quorate } = await open(false);
  expect(await quorate(["call", "USER.SET", "admin", "KEY", admin.publicKey, "+@all"], {})).toContain("--secure");
  expect(await quorate(["call", "USER.SIGNED"], {})).toBe("(integer) 0");
});

it("only a replica reports a backup, and only an administrator turns the expectation of backups off", async () => {
  const { cluster, quorate } = await open();
  const replica = cluster.replica(3);
  const off = "SETTING.SET expect-backups no";
  expect(await log(replica, commandOf("", "BACKUP.DUE 1"))).toBe("OK");
  expect(await quorate(["call", "BACKUP.DUE", "2"])).toContain("NOPERM");
  for (const user of ["", "eve", "admin"]) expect(await log(replica, commandOf(user, off))).toMatch(/NOPERM|NOAUTH/);
  expect(replica.stats()?.backupDueAt).toBe(1);
  expect(await quorate(["call", ...off.split(" ")])).toBe("OK");
  expect(cluster.replica(0).stats()?.backupDueAt).toBeUndefined();
});
