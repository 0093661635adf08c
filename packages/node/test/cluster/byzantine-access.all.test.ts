// A guarded cluster with real signatures. The adversary has the key and the process of r4, and sees each command of the log.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cmd, connect } from "@quorate/client";
import { generateUserKey, importUserKey, keyUser } from "@quorate/client/keys";
import { importVoterKey, signBallot, votesOf } from "@quorate/client/votes";
import { type Command, encodeCommand } from "@quorate/core";
import { byteString, bytesOf, printReply, unpackReply } from "@quorate/machine";
import { type RunningReplica, type Submission, tokenHash, tryCall } from "@quorate/server";
import { atEnd, freeOffset, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { splitLine } from "@quorate/test-kit/driver";
import { expect, it, vi } from "vitest";
import { execute } from "../../../replica/src/ports/forwarding.ts";
import { start } from "../cli/run.ts";
import { openRealCluster } from "../client/real-cluster.ts";

const PAGE = readFileSync(new URL("../../../../docs/byzantine-access.md", import.meta.url), "utf8");
const [SHOP_TOKEN, EVE_TOKEN] = ["s".repeat(32), "e".repeat(32)];

async function open(hasUsers = true) {
  const directory = temporaryDirectory("keys");
  const [admin, app] = [await generateUserKey(), await generateUserKey()];
  const keyFile = join(directory, "admin.key");
  writeFileSync(keyFile, admin.pem, { mode: 0o600 });
  const users = [
    `admin KEY ${admin.publicKey} ALLOW all`,
    `app KEY ${app.publicKey} ALLOW read ALLOW write`,
    `shop MEMBER r1 TOKENHASH ${tokenHash(SHOP_TOKEN)} ALLOW all`,
    `eve MEMBER r4 TOKENHASH ${tokenHash(EVE_TOKEN)} ALLOW hash`,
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
  return { admin, app, cluster, quorate: commandAt(cluster.urls, keyFile) };
}

/** Runs `quorate`, by default with the key file. Returns its output. */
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
    `USER.SET mallory KEY ${app.publicKey} ALLOW all`,
    "USER.SET shop MEMBER r4",
    "MEMBER.REMOVE r1 FORCE",
    "SET n 0",
    "TXN THEN 3 SET n 0",
    "TIMER.SET t 1 SET n 0",
    `SET n ${"0".repeat(300_000)}`,
    "FLUSHALL",
    "ALLOWANCE.SET 65536",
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
  expect(cluster.replica(0).census()?.refusedCommands?.get("r4")).toBeGreaterThan(3 * attacks.length);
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

  for (const command of [commandOf("shop", "SET a 1"), commandOf("", "PART p 0 1 x"), commandOf("", "RESUME")]) {
    const result = await new Promise<Parameters<Parameters<typeof execute>[2]>[0]>((resolve) =>
      execute(cluster.replica(0), encodeCommand(command), resolve),
    );
    expect(result.kind === "done" && printReply(unpackReply(byteString(result.reply)))).toMatch(
      /observers forward only/,
    );
  }
  expect(await tryCall(cluster.replica(0), ["SET", "a", "1"])).toMatchObject({ error: { code: "NOPERM" } });
  expect(await tryCall(cluster.replica(0), ["SET", "a", "1"], { user: "shop" })).toMatchObject({ value: "OK" });
});

it("the commands of the page work, and a key user changes the members by a vote", async () => {
  const [directory, offset] = [temporaryDirectory("guarded"), await freeOffset(4)];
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
  for (const [, line, output] of PAGE.matchAll(/^quorate (call .*?) +# (.*)$/gm)) {
    const expanded = line!.replace('"$(quorate user key ann.key)"', await quorate(["user", "key", annFile]));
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
  const asShop = async (path: string): Promise<string> => {
    const authorization = `Basic ${btoa(`shop:${/PASSWORD (\w+)/.exec(PAGE)![1]}`)}`;
    return await (await fetch(urls[0] + path, { headers: { authorization } })).text();
  };
  expect((await asShop("/v1/cluster")).match(/a password stays at this replica/g)).toHaveLength(3);
  expect(await asShop("/metrics")).toMatch(/^quorate_guarded\S* 1$/m);
  const { tokenKey, vote } = JSON.parse(await quorate(["member", "add", "r5", "--force", "--json"]));
  expect(await quorate(["vote", "show", String(vote)])).toContain(`MEMBER.INVITE r5 ${tokenKey}`);
  expect(await quorate(["vote", "cast", String(vote), "yes", "--key", keyFile])).toBe("approved");
  expect(await quorate(["call", "USER.SET", "shop", "MEMBER", "r5"])).toBe("OK");
  expect(await quorate(["member", "cancel", "r5"])).toContain("The operators must approve");
});

it("an open cluster gets its first administrator by a vote of the operators", async () => {
  const { admin, cluster, quorate } = await open(false);
  const first = `USER.SET admin KEY ${admin.publicKey} ALLOW all`;
  expect(await quorate(["call", ...first.split(" ")], {})).toContain("only a vote of the operators");
  const id = await quorate(["vote", "open", "system:operators", "guard", "--for", "1d", "--on-approval", first], {});
  const [client, key] = [connect(cluster.urls), await importVoterKey(admin.pem)];
  const signature = await signBallot((await votesOf(client).get(Number(id)))!, key, true);
  await client.close();
  expect(await quorate(["call", "VOTE.CAST", id, key.voter, "yes", "SIGNATURE", signature], {})).toBe('"approved"');
  expect(await quorate(["call", "USER.GUARDED"])).toBe("(integer) 1");
});
