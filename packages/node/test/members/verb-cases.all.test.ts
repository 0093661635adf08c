// `quorate member`, `join` and `key rotate`, with replicas that run in this process and have real links.
import { sign } from "node:crypto";
import { once } from "node:events";
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { MemberChanged, MembersReport } from "@quorate/client/api";
import { encodeEpochCertificate, epochEndStatement, firstEpoch, toHex } from "@quorate/core";
import { publicKeyOf } from "@quorate/replica";
import { inquire, TlsIdentity } from "@quorate/replica/internals";
import { createTlsTransport } from "@quorate/replica/open";
import { parseJoinToken, printJoinToken } from "@quorate/server";
import { atEnd, freeOffset, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { readOrMakeKey } from "../../src/config/whole-file.ts";
import { type Run, run, start } from "../cli/run.ts";

function runReplica(...argv: readonly string[]): Run {
  const replica = start(argv);
  atEnd(() => stop(replica));
  return replica;
}

async function stop(replica: Run): Promise<void> {
  replica.signal("SIGTERM");
  await replica.code;
}

/** Creates and starts a cluster whose only member is `a`. The ports that follow its own ports are free for further replicas. */
async function startOne(...flags: readonly string[]) {
  const directory = temporaryDirectory("verbs");
  const offset = await freeOffset(4);
  await run("init", "--members", `a=127.0.0.1:${9_001 + offset}`, "--dir", directory);
  const config = join(directory, "a", "quorate.yaml");
  const servers = ["--redis-listen", "off", "--http-listen", `127.0.0.1:${8_001 + offset}`];
  const startA = () => runReplica("start", "--config", config, ...servers, ...flags);
  const a = startA();
  await a.sent("ready");
  const urlOf = (place: number): string => `http://127.0.0.1:${8_000 + place + offset}`;
  const member = (...words: readonly string[]) => run("member", ...words, "--url", urlOf(1));
  return {
    ...{ a, config, directory, member, offset, startA, urlOf },
    list: async () => JSON.parse((await member("list", "--json")).stdout) as MembersReport,
    invite: async (...words: readonly string[]) => (await member(...words)).stdout.trimEnd().split("\n").at(-1)!,
  };
}

it("a rotation, a replacement and a removal wait by themselves until the replicas have hashed a large state", async () => {
  const { config, directory, invite, list, member, urlOf } = await startOne();
  const call = (...words: readonly string[]) => run("call", "--url", urlOf(1), ...words);
  for (let at = 0; at < 8; at++) await call("SETRANGE", `large${at}`, "500000", "end");
  const hashes = expect.stringContaining("the replicas hash their state");
  expect(await run("key", "rotate", "--config", config, "--url", urlOf(1))).toMatchObject({ code: 0, stderr: hashes });

  await runReplica("join", await invite("add", "b", "--force"), "--dir", join(directory, "b")).sent("ready");
  const token = await invite("replace", "b", "--as", "c", "--force");
  await runReplica("join", token, "--dir", join(directory, "c")).sent("ready");
  // Each commit hashes a megabyte, so these commits complete the return to the checksum.
  for (let at = 0; at < 8; at++) await waitUntil(async () => (await call("SET", "k", "v")).code === 0);
  expect(await member("remove", "c", "--force")).toMatchObject({ code: 0, stderr: hashes });
  await waitUntil(async () => (await list()).epoch === 4, "epoch 4");
  expect((await list()).members.map(({ name }) => name)).toEqual(["a"]);
});

describe("quorate join", () => {
  it("needs only a token and a folder, continues after each step, and leaves a folder for quorate start", async () => {
    const { directory, invite, list, member, offset, urlOf } = await startOne();
    await run("call", "--url", urlOf(1), "SET", "k", "v");
    const token = await invite("add", "b");
    expect((await member("list")).stdout).toMatch(/^ {2}b +invited until/m);
    const folder = join(directory, "b");
    const progress = join(directory, "b", "join.json");

    const taken = await run("join", token, "--dir", folder, "--http-listen", `127.0.0.1:${8_001 + offset}`);
    expect(taken).toMatchObject({ code: 1, stderr: expect.stringContaining("EADDRINUSE") });
    expect((await run("join", token, "--dir", folder, "--durability", "paper")).code).toBe(7);
    expect((await list()).joining).toMatchObject([{ name: "b", role: "invited" }]);

    const first = runReplica("join", token, "--dir", folder, "--backup-keep", "3");
    await first.sent("ready");
    await waitUntil(
      () => first.output.stderr.includes("promoted to a member"),
      () => first.output.stderr,
    );
    expect((await list()).members[1]).toMatchObject({
      name: "b",
      address: `127.0.0.1:${9_002 + offset}`,
      url: urlOf(2),
    });
    await stop(first);

    // As after a crash between the answer of the cluster and its record.
    writeFileSync(progress, JSON.stringify({ ...JSON.parse(readFileSync(progress, "utf8")), isJoined: undefined }));
    const again = runReplica("join", token, "--dir", folder);
    await waitUntil(
      () => again.output.stderr.includes('"ready"'),
      () => again.output.stderr,
    );
    await stop(again);

    const config = join(folder, "quorate.yaml");
    await runReplica("start", "--config", config).sent("ready");
    expect((await run("call", "--url", urlOf(2), "GET", "k")).stdout).toBe('"v"\n');
    expect((await run("start", "--config", config, "--show-config")).stdout).toMatch(/backup\.keep +3 /);

    const second = await run("join", token, "--dir", join(directory, "thief"));
    expect(second).toMatchObject({ code: 6, stderr: expect.stringContaining("is used, cancelled or expired") });
    expect(await member("remove", "b")).toMatchObject({ code: 0, stdout: expect.stringContaining("b is removed") });
  });

  it("takes no certificate that the thief of an old key has signed", async () => {
    const { a, config, directory, invite, startA, urlOf } = await startOne();
    const privateKey = await readOrMakeKey(join(directory, "a", "key.pem"));
    await run("key", "rotate", "--config", config, "--url", urlOf(1));
    const token = parseJoinToken(await invite("add", "b"))!;
    const { addresses, genesisHash } = token;
    const members = [{ name: "a", stake: 1, publicKey: publicKeyOf(privateKey) }];
    const next = { ...firstEpoch({ members, fault: { crash: 0, byzantine: 0 } }), epoch: 1, start: 1 };
    const header = { next, time: 0, digest: "00" };
    const signatures = new Map([[0, sign(null, epochEndStatement(toHex(genesisHash), header), privateKey)]]);
    const ends = [encodeEpochCertificate({ ...header, signatures }).toBase64()];

    // The thief is at the first address of the token. It passes on other inquiries, and stops the member before the joiner runs.
    let step: "joining" | "joined" | "deceived" = "joining";
    const member = { address: addresses[0]!, genesisHash, identity: new TlsIdentity(privateKey), withinMs: 30_000 };
    const inquiry = async (request: unknown): Promise<unknown> => {
      const { kind } = request as { readonly kind: string };
      if (kind === "certificates" && step === "joined") step = "deceived";
      if (kind === "certificates") return { kind, epoch: 1, certificates: ends };
      const answer = await inquire(member, request);
      if (kind === "join") {
        await stop(a);
        step = "joined";
      }
      return answer;
    };
    const host = "127.0.0.1";
    const ignore = () => undefined;
    const { clusterId } = JSON.parse(readFileSync(join(directory, "a", "genesis.json"), "utf8"));
    const cluster = { clusterId, genesisHash };
    const thief = createTlsTransport({ cluster, boot: 1, listen: { host, port: 0 }, addresses: () => new Map() });
    atEnd(() => thief.close());
    thief.setPeers({ name: "a", number: 0, role: "member", privateKey, peers: [] });
    await thief.open({ up: ignore, down: ignore, frame: ignore, inquiry });

    const word = printJoinToken({ ...token, addresses: [{ host, port: thief.port }, ...addresses] });
    const b = runReplica("join", word, "--dir", join(directory, "b"));
    await waitUntil(
      () => step === "deceived",
      () => b.output.stderr,
    );
    startA();
    await waitUntil(
      () => b.output.stderr.includes("promoted to a member"),
      () => b.output.stderr,
    );
  });

  it("replaces the only member by one of the same name, but not in the folder of that member", async () => {
    const { a, config, directory, invite, urlOf } = await startOne();
    const token = await invite("replace", "a");
    const inPlace = await run("join", token, "--dir", join(directory, "a"));
    expect(inPlace).toMatchObject({ code: 7, stderr: expect.stringContaining("of another replica") });
    await runReplica("join", token, "--dir", join(directory, "new")).sent("ready");
    expect(await a.code).toBe(0);
    const stale = await run("key", "rotate", "--config", config, "--url", urlOf(2));
    expect(stale).toMatchObject({ code: 7, stderr: expect.stringContaining("not the key of a current member") });
  });
});

it("the replica that quorate member asks for a token cannot use that token", async () => {
  const { directory, urlOf } = await startOne();
  let known = "";
  const listener = createServer(async (request, response) => {
    const headers = { "content-type": "application/json" };
    const answer = await fetch(`${urlOf(1)}/v1/members`, { method: "POST", headers, body: await text(request) });
    const changed = (await answer.json()) as MemberChanged;
    known = changed.invitation!.token;
    response.writeHead(200, { ...headers, connection: "close" }).end(JSON.stringify(changed));
  }).listen(0, "127.0.0.1");
  atEnd(() => void listener.close());
  await once(listener, "listening");
  const url = `http://127.0.0.1:${(listener.address() as AddressInfo).port}`;
  expect((await run("member", "add", "b", "--url", url)).stdout).not.toContain(known);
  const stolen = await run("join", known, "--dir", join(directory, "b"));
  expect(stolen).toMatchObject({ code: 6, stderr: expect.stringContaining("signature of the token is not valid") });
});

it("quorate member refuses a change with its reason, and changes nothing", async () => {
  const { directory, invite, list, member } = await startOne();
  const token = await invite("add", "b");
  for (const [words, code, text] of [
    ["add b", 1, "quorate member cancel"],
    ["add a", 1, "a is a member already"],
    ["add ../x", 1, "a name has 1 to 63"],
    ["remove a --force", 1, "the last member"],
    ["replace x", 3, "the members are a"],
    ["cancel a", 3, "neither invited, joining nor a spare"],
    ["plan", 2, "missing required argument"],
    ["set a", 2, "--address or --stake"],
    ["plan grow c", 2, "add, replace, remove, set"],
  ] as const)
    expect(await member(...words.split(" ")), words).toMatchObject({ code, stderr: expect.stringContaining(text) });
  expect((await member("plan", "add", "c")).stdout).not.toContain("stake");
  expect((await member("plan", "add", "c", "--stake", "2")).stdout).toContain("stake 2 of 3");
  expect((await run("join", token.slice(0, -2), "--dir", join(directory, "b"))).code).toBe(2);
  expect((await member("cancel", "b")).code).toBe(0);
  expect((await run("join", token, "--dir", join(directory, "b"))).code).toBe(6);
  expect(await list()).toMatchObject({ epoch: 0, joining: [], members: [{ name: "a", state: "up" }] });
});

it("quorate key rotate continues with the key that an interrupted run has left", async () => {
  const { a, config, directory, list, startA, urlOf } = await startOne();
  const key = join(directory, "a", "key.pem");
  const next = join(directory, "a", "key.pem.next");
  const rotate = async () =>
    JSON.parse((await run("key", "rotate", "--config", config, "--url", urlOf(1), "--json")).stdout);
  writeFileSync(`${next}.draft`, "half of a key");
  const first = await rotate();
  expect(first).toEqual({ member: "a", key: (await list()).members[0]!.key, isInUse: true });

  cpSync(key, `${key}.old`);
  const left = toHex(publicKeyOf(await readOrMakeKey(next)));
  expect(await rotate()).toEqual({ member: "a", key: left, isInUse: true });
  expect(existsSync(next)).toBe(false);

  // As after a crash of the replica before it renamed the file.
  await stop(a);
  cpSync(key, next);
  cpSync(`${key}.old`, key);
  rmSync(`${key}.old`);
  await startA().sent("ready");
  expect(await rotate()).toMatchObject({ isInUse: true });
  expect(toHex(publicKeyOf(await readOrMakeKey(key)))).toBe((await list()).members[0]!.key);
});
