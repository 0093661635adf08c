// A replica that is behind still admits a client that an acknowledged commit has locked out. No interface may then read or write
// for that client.
import { etcdService } from "@quorate/etcd";
import { etcdModule } from "@quorate/etcd/module";
import { httpService } from "@quorate/http";
import { redisService } from "@quorate/redis";
import { tokenHash } from "@quorate/server";
import { atEnd, RespClient, waitUntil } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { testHost } from "@quorate/test-kit/host";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import { describe, expect, it } from "vitest";
import { TestClient } from "../../../../services/etcd/test/client.ts";

const [OLD, NEW] = ["o", "n"].map((letter) => letter.repeat(32)) as [string, string];
const ROOT = `USER.SET root TOKENHASH ${tokenHash("r".repeat(32))} +@all`;
const ANN = `USER.SET ann TOKENHASH ${tokenHash(OLD)} +@all`;
const SECRET = "the-secret";

async function open(lines: readonly string[]) {
  const replica = createSoloReplica({ modules: [etcdModule] });
  const host = testHost(replica, { access: createTestAccess(replica) });
  const servers = await Promise.all(
    [redisService, httpService(), etcdService].map(({ server }) => server!.start({ ...host, settings: {} })),
  );
  atEnd(async () => {
    for (const server of servers) await server.close();
    await replica.close();
  });
  /** Submits a command directly to the log, as if it came from another replica. */
  const log = (line: string): Promise<unknown> => {
    const words = line.split(" ").map((word) => Buffer.from(word));
    return new Promise((resolve) => replica.submit({ words, user: "", notAfter: 2 ** 47 }, resolve));
  };
  for (const line of ["SET a 1", ...lines]) await log(line);
  const [redis, http, etcd] = servers.map(({ address }) => address);
  const connect = async (token?: string): Promise<RespClient> => {
    const client = await RespClient.connect(Number(redis!.split(":")[1]));
    atEnd(() => client.close());
    if (token !== undefined) expect(await client.run("AUTH", token)).toBe("OK");
    return client;
  };
  const post = async (token: string | undefined, words: readonly string[]): Promise<string> => {
    const headers = { "content-type": "application/json", ...(token && { authorization: `Bearer ${token}` }) };
    const body = JSON.stringify({ words });
    return await (await fetch(`http://${http}/v1/commands`, { method: "POST", headers, body })).text();
  };
  const read = (...words: readonly string[]) => replica.readStale(words.map((word) => Buffer.from(word)));
  return { connect, etcd: `http://${etcd}`, log, post, read, replica };
}

const CASES: Readonly<Record<string, { before: string[]; change: string[]; token?: string }>> = {
  "the first user": { before: [], change: [ROOT] },
  "a password for default": {
    before: ["USER.RULES web on", ROOT],
    change: [`USER.RULES default resetpass #${tokenHash(NEW)}`],
  },
  "a default with fewer keys": { before: [], change: ["USER.RULES default resetkeys ~public:*"] },
  "a revoked token": {
    before: [ROOT, ANN],
    change: [`USER.SET ann NOTOKENS TOKENHASH ${tokenHash(NEW)}`],
    token: OLD,
  },
  "a namesake": {
    before: [ROOT, ANN],
    change: ["USER.DROP ann", `USER.SET ann TOKENHASH ${tokenHash(NEW)} +@all`],
    token: OLD,
  },
};

describe("a replica that is behind", () => {
  it.each(Object.keys(CASES))("neither reads nor writes for a client that %s shuts out", async (name) => {
    const { before, change, token } = CASES[name]!;
    const { connect, etcd, log, post, read, replica } = await open(before);
    const etcdClient = await TestClient.connect(etcd);
    const large = "x".repeat(replica.genesis.limits.payloadBytesMax);
    replica.hold();
    for (const line of [...change, `SET secret ${SECRET}`, `ETCD.PUT secret ${SECRET}`]) void log(line);
    const commands = [
      ["GET", "secret"],
      ["SET", "stolen", "1"],
      ["SET", "stolen", large],
    ];
    const clients = await Promise.all(commands.map(() => connect(token)));
    const reads = replica.reads.length;
    const writes = replica.submissions.length;
    const answers = [
      ...commands.map((words, at) => clients[at]!.run(...words)),
      ...commands.slice(0, 2).map((words) => post(token, words)),
      ...(token === undefined
        ? [etcdClient.attempt("Range", { key: "secret" }), etcdClient.attempt("Put", { key: "stolen" })]
        : []),
    ];
    const each = token === undefined ? 3 : 2;
    await waitUntil(() => replica.reads.length >= reads + each && replica.submissions.length > writes + each);
    replica.release();
    expect(JSON.stringify(await Promise.all(answers))).not.toContain(SECRET);
    expect(read("EXISTS", "stolen")).toMatchObject({ reply: { value: 0 } });
    expect(JSON.stringify(read("ETCD.RANGE", "stolen"))).not.toContain("stolen");
    expect(await clients[0]!.run("GET", "secret")).toMatch(/^-NO(AUTH|PERM)/);
  });

  it("does not write for an earlier connection of a namesake", async () => {
    const { connect, log, read, replica } = await open([ROOT, ANN]);
    const client = await connect(OLD);
    replica.hold();
    for (const line of CASES["a namesake"]!.change) void log(line);
    const writes = replica.submissions.length;
    const answer = client.run("SET", "stolen", "1");
    await waitUntil(() => replica.submissions.length > writes);
    replica.release();
    expect(await answer).toMatch(/^-LOADING/);
    expect(read("EXISTS", "stolen")).toMatchObject({ reply: { value: 0 } });
  });

  it.each([
    ["ACL", "DELUSER", "web", "other"],
    ["CONFIG", "SET", "maxmemory", "1"],
  ])("refuses %s %s, which the server translates, for a revoked token", async (...words) => {
    const { connect, log, replica } = await open([ROOT, ANN, "USER.SET web"]);
    replica.hold();
    for (const line of CASES["a revoked token"]!.change) void log(line);
    const client = await connect(OLD);
    const writes = replica.submissions.length;
    const answer = client.run(...words);
    await waitUntil(() => replica.submissions.length > writes);
    replica.release();
    expect(await answer).toMatch(/^-LOADING/);
  });

  it.each([
    ["an earlier connection whose token is replaced", "a revoked token"],
    ["a client of a cluster that stays open", undefined],
  ])("writes for %s", async (_, name) => {
    const { before = [], change = ["USER.RULES web on"], token } = CASES[name ?? ""] ?? {};
    const { connect, log, replica } = await open(before);
    const client = await connect(token);
    replica.hold();
    for (const line of change) void log(line);
    const writes = replica.submissions.length;
    const answer = client.run("SET", "a", "2");
    await waitUntil(() => replica.submissions.length > writes);
    replica.release();
    expect([await answer, await client.run("GET", "a")]).toEqual(["OK", '"2"']);
  });
});

it("MONITOR ends with its administrator, even if another user has signed in behind it", async () => {
  const { connect, log } = await open([ROOT, ANN, `USER.SET bob TOKENHASH ${tokenHash(NEW)}`]);
  const spy = await connect(OLD);
  spy.send(["SET", "x", "1"], ["MONITOR"], ["AUTH", NEW]);
  await spy.replies(3);
  await log("USER.DROP ann");
  await spy.end();
});
