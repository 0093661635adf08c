// `quorate call`, `status` and `explain` against an HTTP server.
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import { httpService } from "@quorate/http";
import { bytesOf } from "@quorate/machine";
import { type ClientServer, createAccess, printJoinToken } from "@quorate/server";
import { temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { testHost } from "@quorate/test-kit/host";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { createSoloReplica, type SoloOptions, type SoloReplica } from "@quorate/test-kit/solo-replica";
import { afterEach, describe, expect, it } from "vitest";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { Remote } from "../../src/cli/base/remote.ts";
import { start } from "./run.ts";

const opened: ClientServer[] = [];
const servers: Server[] = [];

interface Place {
  readonly replica: SoloReplica;
  /** Runs a `quorate` subcommand against this replica. */
  ask(...argv: readonly string[]): Promise<{ code: number; stdout: string; stderr: string }>;
  readonly url: string;
}

async function place(options: SoloOptions = {}): Promise<Place> {
  const replica = createSoloReplica(options);
  const server = await httpService().server!.start(
    testHost(replica, { access: createAccess(replica), settings: { limits: { deadlineMs: 300 } } }),
  );
  opened.push(server);
  const url = `http://${server.address}`;
  return { replica, url, ask: (verb, ...words) => askAt(url, verb!, ...words) };
}

async function askAt(url: string, verb: string, ...words: readonly string[]) {
  const { code, output } = start([verb, "--url", url, ...words]);
  return { code: await code, ...output };
}

/** Starts an HTTP server with this request handler, and returns its URL. */
async function serve(answer: Parameters<typeof createServer>[1]): Promise<string> {
  const server = createServer(answer!);
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Returns a local URL at which no server listens. */
async function nowhere(): Promise<string> {
  const url = await serve(() => undefined);
  await new Promise((resolve) => servers.pop()!.close(resolve));
  return url;
}

afterEach(async () => {
  for (const server of opened.splice(0)) await server.close();
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    server.close();
  }
});

describe("call", () => {
  it.each([
    ["SET a 1", "OK"],
    ["GET a", '"1"'],
    ["INCR a", "(integer) 2"],
    ["GET none", "(nil)"],
    ["TYPE a", "string"],
    ["RPUSH l x y -1", "(integer) 3"],
    ["LRANGE l 0 -1", '1) "x"\n2) "y"\n3) "-1"'],
    ["LRANGE l 5 9", "(empty array)"],
    ["HSET h f v", "(integer) 1"],
    ["ZADD z 1.5 m", "(integer) 1"],
    ["ZSCORE z m", '"1.5"'],
    ["GET l", "(error) WRONGTYPE Operation against a key holding the wrong kind of value"],
    ["NONSENSE", "(error) ERR unknown command 'NONSENSE', with args beginning with: "],
  ])("prints the answer to %s as redis-cli does", async (line, printed) => {
    const { ask } = await place();
    const before: Record<string, string> = { a: "SET a 1", l: "RPUSH l x y -1", z: "ZADD z 1.5 m" };
    const made = line.startsWith("RPUSH") || line.startsWith("ZADD") ? undefined : before[line.split(" ")[1] ?? ""];
    if (made !== undefined) await ask("call", ...made.split(" "));
    const { stdout } = await ask("call", ...line.split(" "));
    expect(stdout).toBe(`${printed}\n`);
  });

  it("passes all words after the first one to the command, flags too", async () => {
    const { ask } = await place();
    await ask("call", "SET", "--json", "--help");
    expect((await ask("call", "GET", "--json")).stdout).toBe('"--help"\n');
  });

  it("sends text as UTF-8 and escapes it as redis-cli does", async () => {
    const { ask } = await place();
    await ask("call", "SET", "é", "日");
    expect((await ask("call", "GET", "é")).stdout).toBe('"\\xe6\\x97\\xa5"\n');
    expect(JSON.parse((await ask("call", "--json", "GET", "é")).stdout)).toEqual({
      outcome: "committed",
      reply: "日",
      index: expect.any(Number),
    });
  });

  it("exits 0 for a reply, 3 for nil and 1 for an error", async () => {
    const { ask } = await place();
    expect((await ask("call", "SET", "a", "1")).code).toBe(0);
    expect((await ask("call", "GET", "b")).code).toBe(3);
    expect((await ask("call", "LPUSH", "a", "x")).code).toBe(1);
    const { stdout, code } = await ask("call", "--json", "LPUSH", "a", "x");
    expect(code).toBe(1);
    expect(JSON.parse(stdout)).toMatchObject({ outcome: "rejected", code: "WRONGTYPE" });
  });

  it("exits 4 without a quorum", async () => {
    const { ask, replica } = await place();
    await ask("call", "DBSIZE");
    replica.refuse("no-quorum");
    const { code, stdout } = await ask("call", "SET", "a", "1");
    expect(stdout).toMatch(/^\(error\) NOQUORUM /);
    expect(code).toBe(4);
    expect((await ask("call", "--stale", "GET", "a")).code).toBe(3);
  });

  it("exits 5 when nobody can signal", async () => {
    const { ask, replica } = await place();
    replica.blur("its block may be ordered yet");
    const { code, stdout } = await ask("call", "--json", "SET", "a", "1");
    expect(JSON.parse(stdout)).toMatchObject({ outcome: "indeterminate", code: "INDETERMINATE" });
    expect(code).toBe(5);
  });

  it("exits 5 if the connection is lost after the command was sent, and tries no other replica", async () => {
    const url = await serve((request) => request.socket.destroy());
    const { code, stderr } = await askAt(url, "call", "SET", "a", "1");
    expect(code).toBe(5);
    expect(stderr).toMatch(/may have been applied/);
  });

  it("exits 4 if it cannot connect", async () => {
    const { code, stderr } = await askAt(await nowhere(), "call", "SET", "a", "1");
    expect(code).toBe(4);
    expect(stderr).toMatch(/ECONNREFUSED.*check the address/);
  });

  it("exits 1 if another program listens there", async () => {
    const url = await serve((_, response) => response.end("<html>hello"));
    const { code, stderr } = await askAt(url, "call", "PING");
    expect(code).toBe(1);
    expect(stderr).toMatch(/<html>hello/);
  });

  it("exits 6 without the token of a user, and takes it from the environment", async () => {
    const { replica, url, ask } = await place();
    const words = ["USER.SET", "admin", "+@all", "TOKENHASH"].map((word) => bytesOf(word as never));
    const { createHash } = await import("node:crypto");
    words.push(bytesOf(createHash("sha256").update("secret-token").digest("hex") as never));
    await new Promise((resolve) => replica.submit({ words, notAfter: replica.now() + 60_000, user: "" }, resolve));
    const refused = await ask("call", "GET", "a");
    expect(refused.code).toBe(6);
    const signedIn = start(["call", "--url", url, "SET", "a", "1"], { env: { QUORATE_TOKEN: "secret-token" } });
    expect({ code: await signedIn.code, out: signedIn.output.stdout }).toEqual({ code: 0, out: "OK\n" });
    const wrong = start(["call", "--url", url, "--token", "wrong", "GET", "a"]);
    expect(await wrong.code).toBe(6);
    expect(wrong.output.stdout + wrong.output.stderr).not.toContain("secret-token");
  });

  it.each(["status", "call GET a", "call --token secret GET a", "status --token secret", "vote list"])(
    "%s names QUORATE_USER and no header when it cannot sign in",
    async (line) => {
      const { ask, url } = await place();
      expect((await ask("call", "USER.SET", "root", "TOKENHASH", "ab".repeat(32), "+@all")).stdout).toBe("OK\n");
      const { code, output } = start(line.split(" "), { env: { QUORATE_URL: url } });
      expect(await code).toBe(6);
      expect(output.stdout + output.stderr).toContain("QUORATE_USER");
      expect(output.stdout + output.stderr).not.toContain("Authorization");
    },
  );

  it.each([["ftp://x"], ["nonsense"], ["http://user@x"]])("does not understand --url %s", async (url) => {
    expect((await askAt(url, "call", "PING")).code).toBe(2);
  });

  it("takes the address from QUORATE_URL, unless a flag is given", async () => {
    const { url } = await place();
    const by = start(["call", "DBSIZE"], { env: { QUORATE_URL: url } });
    expect({ code: await by.code, out: by.output.stdout }).toEqual({ code: 0, out: "(integer) 0\n" });
    const other = start(["call", "--url", await nowhere(), "DBSIZE"], { env: { QUORATE_URL: url } });
    expect(await other.code).toBe(4);
  });
});

describe("status", () => {
  it("prints every member, or the report as JSON", async () => {
    const { ask, url, replica } = await place({ members: 3, fault: { crash: 1, byzantine: 0 } });
    const { code, stdout } = await ask("status");
    const { code: again, stdout: json } = await ask("status", "--json");
    const report = JSON.parse(json);
    expect(report).toMatchObject({ replica: { name: replica.name }, members: { length: 3 } });
    expect(stdout).toContain(`${replica.name} at ${url}`);
    for (const { name } of report.members) expect(stdout).toMatch(new RegExp(`^  ${name} +(self|up|down) `, "m"));
    expect(stdout).toContain("3 members, tolerates the crash of 1 member");
    expect(stdout).not.toMatch(/stake/i);
    expect(report.ready).toBe(true);
    expect([code, again]).toEqual([0, 0]);
  });

  it("names the id as such, and shows nothing that looks like unsaved writes after a restart", async () => {
    const report = JSON.parse((await (await place()).ask("status", "--json")).stdout);
    Object.assign(report, { appliedIndex: 12, commitIndex: 12, storage: { ...report.storage, flushedIndex: 0 } });
    report.members[0].ownsSlots = false;
    const { stdout } = await askAt(await serve((_, response) => response.end(JSON.stringify(report))), "status");
    expect(stdout).toMatch(new RegExp(`^  cluster id +${report.cluster.id}$`, "m"));
    expect(stdout).toMatch(/^ {2}commit +12 applied, 12 decided$/m);
    expect(stdout).not.toContain("slots");
  });

  it("exits 4 if the replica is not ready", async () => {
    const { ask } = await place({ members: 3, fault: { crash: 1, byzantine: 0 } });
    const report = JSON.parse((await ask("status", "--json")).stdout);
    const url = await serve((_, response) => response.end(JSON.stringify({ ...report, ready: false })));
    const { code, stdout } = await askAt(url, "status");
    expect(code).toBe(4);
    expect(stdout).toMatch(/NOT ready/);
  });
});

describe("explain", () => {
  const report = (severity: string) => ({
    healthy: severity === "note",
    summary: "In one sentence.",
    diagnostics: [
      { severity, what: "b is missing", rule: "n − c = 2", members: ["b"], forMs: 12_000, todo: "start b" },
    ],
    waiting: [{ round: 7, because: ["A7 commits: 2 votes", "B7 is undecided: 1 of 2 votes"] }],
  });

  it.each([
    ["critical", 4],
    ["warning", 0],
    ["note", 0],
  ])("prints diagnostics with remedies, and with a %s one exits %i", async (severity, exit) => {
    const url = await serve((_, response) => response.end(JSON.stringify(report(severity))));
    const { code, stdout } = await askAt(url, "explain");
    expect(code).toBe(exit);
    expect(stdout).toContain(`\n${severity} (for 12 s): b is missing\n  rule: n − c = 2\n  do: start b\n`);
    expect(stdout.includes("  B7 is undecided: 1 of 2 votes\n")).toBe(severity === "critical");
    expect(stdout).not.toContain("A7 commits");
    expect(JSON.parse((await askAt(url, "explain", "--json")).stdout)).toEqual(report(severity));
  });

  it("prints the report of a replica", async () => {
    const { ask } = await place();
    expect((await ask("explain")).stdout).not.toBe("");
  });
});

it.each([
  ["call SET a 1", EXIT.indeterminate],
  ["status", EXIT.unavailable],
  ["backup FILE", EXIT.unavailable],
])("%s exits %i if the connection is lost in the middle of the response", async (line, expected) => {
  const url = await serve((request, response) => response.write("{", () => request.socket.end()));
  const folder = temporaryDirectory("backup");
  const [verb, ...words] = line.split(" ").map((word) => (word === "FILE" ? join(folder, "backup") : word));
  const { code, stderr } = await askAt(url, verb!, ...words);
  expect([code, stderr]).toEqual([expected, expect.stringContaining(`no response from ${url}`)]);
  expect(readdirSync(folder)).toEqual([]);
});

it("closes the connection of a download that its reader gives up while the replica is silent", async () => {
  let isClosed = false;
  const url = await serve((_, response) => response.on("close", () => (isClosed = true)).write("start"));
  for await (const _ of await new Remote({ url }, {}).download("/")) break;
  await waitUntil(() => isClosed);
});

it("says that an invitation stands if the replica fails while the command waits for the new member", async () => {
  const zeros = new Uint8Array(32);
  const addresses = [{ host: "127.0.0.1", port: 9001 }];
  const token = printJoinToken({
    seed: zeros,
    genesisHash: zeros,
    certificatesHash: zeros,
    epoch: 0,
    name: "r4",
    addresses,
  });
  const url = await serve((request, response) => {
    if (request.method === "GET") request.socket.destroy();
    else response.end(JSON.stringify({ epoch: 0, invitation: { name: "r4", token, expiresAt: 0 } }));
  });
  const { code, output } = start(["member", "add", "r4", "--wait", "--json", "--url", url]);
  expect([await code, output.stderr]).toEqual([
    EXIT.failedAfterEffect,
    expect.stringContaining("the invitation stands"),
  ]);
});

it("the command refuses an old Node.js before it loads its program", async () => {
  const [node, entry] = await quorateCommand();
  const old = `data:text/javascript,Object.defineProperty(process.versions, "node", { value: "24.1.0" })`;
  await expect(promisify(execFile)(node!, ["--import", old, entry!, "--version"])).rejects.toMatchObject({
    code: EXIT.configuration,
    stderr: "quorate: Node.js 24.1.0 is too old: install 26 or newer\n",
  });
});

// Seed 961848566 of the Byzantine soak found this. Only the first connection of a process shows it.
it("reports a replica that closes the connection at once, as it does after a freeze", async () => {
  const url = await serve(() => undefined);
  servers.at(-1)!.on("connection", (socket) => socket.destroy());
  const [program, ...command] = await quorateCommand();
  const folder = temporaryDirectory("backup");
  await expect(
    promisify(execFile)(program!, [...command, "backup", join(folder, "backup"), "--url", url]),
  ).rejects.toMatchObject({ code: EXIT.unavailable, stderr: expect.stringContaining(`no response from ${url}`) });
  expect(readdirSync(folder)).toEqual([]);
});
