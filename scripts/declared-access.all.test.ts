// Walks through the tables of routes, etcd methods and server commands in signed-command mode. The user `shop` has a password and
// `~shop:* +@all`. No reply to it may contain a mark: the value of a foreign key, a hash of a secret, or the URL of another member.
import { connect } from "@quorate/client";
import { generateUserKey, keyUser } from "@quorate/client/keys";
import { type ClientServer, tokenHash, tryCall } from "@quorate/server";
import { atEnd, RespClient } from "@quorate/test-kit";
import { splitLine } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { openServers } from "../packages/node/src/run/create-replica.ts";
import { createLocalCluster } from "../packages/node/src/run/local-cluster.ts";
import { EtcdClient } from "../services/etcd/src/wire/client.ts";
import { METHODS } from "../services/etcd/src/wire/schema.ts";
import { ROUTES } from "../services/http/src/routes.ts";
import { SERVER_COMMANDS } from "../services/redis/src/server/router.ts";
import { needOf } from "../services/redis/src/server/server-command.ts";

const SHOP_TOKEN = "s".repeat(32);
const BANK_TOKEN = "b".repeat(32);
const VALUE = "marked-value";
const HASH = tokenHash(BANK_TOKEN);
const HOST = "marked-host.example";
const MARKS = [VALUE, btoa(VALUE), HASH, HOST];

const marksIn = (text: string): readonly string[] => MARKS.filter((mark) => text.includes(mark));

async function openWithSignedCommands() {
  const key = await generateUserKey();
  const others = new Map([["r2", { host: HOST, port: 1 }]]);
  const listen = { host: "127.0.0.1", port: 0 };
  const servers = new Map<string, readonly ClientServer[]>();
  const cluster = await createLocalCluster({
    ...{ replicas: 4, byzantine: 1, durability: "memory" },
    users: [["admin", "KEY", key.publicKey, "+@all"]],
    operators: { keys: [key.publicKey], threshold: 1 },
    async openServers(replica) {
      const options = { redis: { listen }, http: { listen, others }, etcd: { listen, others } };
      servers.set(replica.name, replica.name === "r1" ? await openServers(replica, options) : []);
      return servers.get(replica.name)!;
    },
  });
  atEnd(() => cluster.close());
  const addressOf = (service: string): string => servers.get("r1")!.find(({ name }) => name === service)!.address;
  const admin = keyUser({ user: "admin", key });
  const client = connect(`http://${addressOf("http")}`, { ...admin, byzantine: 0, followMembers: false });
  atEnd(() => client.close());
  for (const line of [
    "TENANT.SET bank",
    `USER.SET bank TENANT bank MEMBER r2 TOKENHASH ${HASH} +@all`,
    `USER.SET shop MEMBER r1 TOKENHASH ${tokenHash(SHOP_TOKEN)} +@all resetkeys ~shop:*`,
    `SET payroll ${VALUE}`,
    `ETCD.PUT payroll ${VALUE}`,
    `RECEIPT.RUN tag SET payroll ${VALUE}`,
    `VOTE.OPEN system:operators change 600000 THEN 4 USER.SET bank TOKENHASH ${HASH}`,
  ])
    await client.command(...(splitLine(line) as [string, ...string[]]));
  await tryCall(cluster.replica(1), ["DBSIZE"]);
  expect(await tryCall(cluster.replica(1), ["SET", "shop:pin", VALUE], { user: "bank" })).toMatchObject({
    value: "OK",
  });
  await client.get("payroll");
  return { addressOf, admin };
}

/** How long the test reads a streaming response, because a watch never ends by itself. */
const STREAM_MS = 500;

async function textOf(response: Response): Promise<string> {
  if (!response.headers.get("content-type")?.includes("event-stream")) return await response.text();
  const reader = response.body!.getReader();
  setTimeout(() => void reader.cancel(), STREAM_MS);
  let text = "";
  for (let part = await reader.read(); !part.done; part = await reader.read()) text += Buffer.from(part.value);
  return text;
}

/** Calls an etcd method, and returns all its responses and its status message as text. */
async function callEtcd(client: EtcdClient, name: string): Promise<string> {
  const range = { key: Buffer.from("payroll"), rangeEnd: Buffer.of(0), prevKv: true };
  const request = {
    ...range,
    ...{ createRequest: { ...range, startRevision: 1 }, success: [{ requestRange: range }] },
    ...{ name: /Lock|Campaign|Leader|Observe/.test(name) ? Buffer.from("pay") : "bank", user: "bank", role: "bank" },
  };
  const isEndless = name === "Watch" || name === "Observe";
  const stream = client.open<object>(name, request, !isEndless);
  if (isEndless) setTimeout(stream.cancel, STREAM_MS);
  let text = "";
  try {
    const { response } = METHODS.get(name)!;
    for await (const message of stream.responses) text += Buffer.from(response.encode(message).finish());
  } catch (error) {
    text += (error as Error).message;
  }
  return text;
}

const post = (body: unknown, headers: Record<string, string>): RequestInit => ({
  method: "POST",
  headers: { "content-type": "application/json", ...headers },
  body: JSON.stringify(body),
});

it("no route shows a password user the data of others in signed-command mode, and each one enforces its need", async () => {
  const { addressOf, admin } = await openWithSignedCommands();
  const base = `http://${addressOf("http")}`;
  const bodies: Readonly<Record<string, unknown>> = {
    "/v1/commands": { words: ["GET", "payroll"] },
    "/v1/txn": JSON.parse('{ "then": [["GET", "payroll"]] }'),
    "/v1/members/plan": { kind: "remove", name: "r2" },
  };
  const shownToAdmin = new Set<string>();
  for (const { method, need, path } of ROUTES) {
    const url = `${base}${path.replace("{key}", "payroll").replaceAll(/\{\w+\}/g, "1")}?from=1&values`;
    const send = (headers: Record<string, string>): Promise<Response> =>
      fetch(url, method === "POST" ? post(bodies[path] ?? {}, headers) : { method, headers });
    const anonymous = await send({});
    const shop = await send({ authorization: `Bearer ${SHOP_TOKEN}` });
    const entry = `${method} ${path}`;
    expect(marksIn((await textOf(anonymous)) + (await textOf(shop))), entry).toEqual([]);
    expect(anonymous.status === 401, entry).toBe(need !== "none");
    if (need !== "rules") expect(shop.status === 403, entry).toBe(need === "cluster-admin");
    // Another member can repeat the sign-in of a key user.
    if (need === "replica-admin") expect((await admin.fetch(url, { method })).status, entry).toBe(403);
    if (method === "GET") for (const mark of marksIn(await textOf(await admin.fetch(url)))) shownToAdmin.add(mark);
  }
  expect([...shownToAdmin]).toEqual(expect.arrayContaining([VALUE, HASH, HOST]));
});

it("no etcd method shows a password user the data of others in signed-command mode, and each one enforces its need", async () => {
  const { addressOf } = await openWithSignedCommands();
  const url = `http://${addressOf("etcd")}`;
  const anonymous = await EtcdClient.connect({ url });
  const shop = await EtcdClient.connect({ url, user: { name: "shop", password: SHOP_TOKEN } });
  atEnd(() => [anonymous, shop].forEach((client) => void client.close()));
  for (const { name, need } of METHODS.values()) {
    const toAnonymous = await callEtcd(anonymous, name);
    const toShop = await callEtcd(shop, name);
    expect(marksIn(toAnonymous + toShop), name).toEqual([]);
    expect(toAnonymous.includes("user name is empty"), name).toBe(need !== "none");
    if (need !== "rules") expect(toShop.includes("permission denied"), name).toBe(need === "cluster-admin");
  }
  expect(await callEtcd(shop, "MemberList")).toContain(url);
});

it("no server command shows a password user the data of others in signed-command mode, and each one enforces its need", async () => {
  const { addressOf } = await openWithSignedCommands();
  const run = async (...commands: readonly (readonly string[])[]): Promise<string> => {
    const client = await RespClient.connect(Number(addressOf("redis").split(":")[1]));
    client.send(...commands, ["QUIT"]);
    return await client.end();
  };
  const endings = [[], ["bank"], ["*"], ["payroll"], ["everything"], ["bank", "GET"], ["bank", "GET", "payroll"]];
  for (const command of SERVER_COMMANDS.values()) {
    const { arity, name, subcommands = [] } = command;
    const beginnings = [[], ["get"], ...subcommands.map((each) => [each])];
    const lists = beginnings.flatMap((first) => endings.map((rest) => [...first, ...rest]));
    const fitting = lists.filter(({ length }) => (arity >= 0 ? length + 1 === arity : length + 1 >= -arity));
    expect(fitting, name).not.toEqual([]);
    await Promise.all(
      fitting.map(async (args) => {
        const words = [name, ...args];
        const need = needOf(command, args);
        const toAnonymous = await run(words);
        const toShop = await run(["AUTH", SHOP_TOKEN], words);
        const entry = words.join(" ");
        expect(marksIn(toAnonymous + toShop), entry).toEqual([]);
        if (need !== "none") expect(toAnonymous, entry).toMatch(/^-NOAUTH/);
        if (need !== "rules") expect(toShop.startsWith("+OK\r\n-NOPERM"), entry).toBe(need === "cluster-admin");
      }),
    );
  }
});
