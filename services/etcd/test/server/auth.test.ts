import { issueCertificate, makeAuthority } from "@quorate/replica/open";
import { expect, it } from "vitest";
import { eventsOf, TestClient } from "../client.ts";
import { openServer } from "./open-server.ts";

/** Starts a server and enables authentication with the steps of etcd's guide. The user `app` may use the keys below `/app/`. */
async function withAuth(options: Parameters<typeof openServer>[0] = {}) {
  const opened = await openServer(options);
  const { client, url } = opened;
  for (const name of ["root", "app"]) {
    await client.call("UserAdd", { name, password: `${name} secret` });
    await client.call("RoleAdd", { name });
    await client.call("UserGrantRole", { user: name, role: name });
  }
  await client.call("RoleGrantPermission", {
    name: "app",
    perm: { permType: "READWRITE", key: "/app/", range_end: "/app0" },
  });
  await client.call("AuthEnable");
  const as = (name: string, password = `${name} secret`) =>
    TestClient.connect(url, { user: { name, password }, tls: options.tls && { ca: options.tls.ca } });
  return { ...opened, as };
}

const messageOf = async (client: TestClient, method: string, request: object = {}) =>
  (await client.attempt(method, request)).message?.replace("etcdserver: ", "");

it("users have the keys of their roles, only root administers, and AuthDisable opens the cluster again", async () => {
  const { as, client, replica } = await withAuth();
  const root = await as("root");
  const app = await as("app");
  expect(await messageOf(client, "Range", { key: "/app/a" })).toBe("user name is empty");
  await expect(as("app", "wrong")).rejects.toThrow(/authentication failed/);
  await app.put("/app/a", "1");
  const refused = Object.entries({
    Range: { key: "/other" },
    Compact: { revision: 1 },
    UserList: {},
    UserGet: { name: "root" },
    UserGrantRole: { user: "app", role: "root" },
    RoleGet: { role: "root" },
    AuthDisable: {},
    Snapshot: {},
    HashKV: {},
  });
  for (const [method, request] of refused)
    expect(await messageOf(app, method, request), method).toBe("permission denied");
  expect([(await app.call("UserGet", { name: "app" })).roles, (await root.call("UserList")).users]).toEqual([
    ["app"],
    ["app", "root"],
  ]);
  expect(await messageOf(root, "UserDelete", { name: "root" })).toBe("invalid auth management");
  await root.call("AuthDisable");
  expect(await client.values()).toEqual(["1"]);
  expect(
    replica.submissions.flatMap(({ words }) => words.map((word) => Buffer.from(word).toString())).join(),
  ).not.toMatch(new RegExp(`secret|${app.raw.headers["token"]}`));
});

it("AuthEnable needs a root with its role, and AuthDisable does not open a cluster that was made closed", async () => {
  const { client, run, url } = await openServer();
  expect(await messageOf(client, "AuthEnable")).toBe("root user does not exist");
  await run("USER.SET admin PASSWORD secret +@all");
  const admin = await TestClient.connect(url, { user: { name: "admin", password: "secret" } });
  expect(await messageOf(admin, "AuthDisable")).toMatch(/not closed by AuthEnable/);
  expect((await admin.call("AuthStatus")).enabled).toBe(true);
});

it("a new password ends tokens and streams, and a revoked role ends a watch before its next event", async () => {
  const { as } = await withAuth();
  const root = await as("root");
  const app = await as("app");
  await expect(app.watch({ key: "/other" })).rejects.toThrow(
    "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
  );
  const stream = await app.watch({ key: "/app/a" });
  await root.call("UserRevokeRole", { name: "app", role: "app" });
  await root.put("/app/a", "secret");
  expect(await stream.next()).toMatchObject({
    canceled: true,
    cancel_reason: expect.stringContaining("permission denied"),
  });
  await root.call("UserChangePassword", { name: "app", password: "new" });
  await expect(stream.next()).rejects.toMatchObject({ code: 14 });
  expect(await messageOf(app, "LeaseLeases")).toBe("invalid auth token");
});

it("a token lasts while it is in use, and ends five minutes after that", async () => {
  const { as, replica } = await withAuth();
  const app = await as("app");
  for (let minute = 0; minute < 12; minute++) {
    replica.advance(60_000);
    await app.put("/app/a");
  }
  replica.advance(301_000);
  expect(await messageOf(app, "Put", { key: "/app/a" })).toBe("invalid auth token");
});

it("a client certificate signs in as the user of its common name", async () => {
  const authority = makeAuthority("test", 1);
  const tls = { ...issueCertificate(authority, { kind: "server", hosts: ["127.0.0.1"] }, 1), ca: authority.cert };
  const { url } = await withAuth({ tls });
  const messages = [
    [authority, "app"],
    [authority, "unknown"],
    [makeAuthority("test", 1), "app"],
  ] as const;
  const found = [];
  for (const [issuer, user] of messages) {
    const client = await TestClient.connect(url, {
      tls: { ...issueCertificate(issuer, { kind: "client", user }, 1), ca: tls.ca },
    });
    found.push(await messageOf(client, "Put", { key: "/app/a" }));
  }
  expect(found).toEqual([undefined, "permission denied", "user name is empty"]);
});

it("a tenant watches only its own keys, and its ended token does not reach those of an open cluster", async () => {
  const { client, replica, run, url } = await openServer();
  for (const line of ["USER.RULES default on", "TENANT.SET shop", "USER.SET ann PASSWORD secret +@all TENANT shop"])
    await run(line);
  const ann = await TestClient.connect(url, { user: { name: "ann", password: "secret" } });
  const own = await ann.watch({ key: "a" });
  const others = await client.watch({ key: "a" });
  for (const [writer, value] of [
    [client, "cluster"],
    [ann, "shop"],
  ] as const)
    await writer.put("a", value);
  expect([...(await eventsOf(own, 1)), ...(await eventsOf(others, 1))].map(({ kv }) => kv.value)).toEqual([
    "shop",
    "cluster",
  ]);
  replica.advance(301_000);
  expect(await messageOf(ann, "Range", { key: "a" })).toBe("invalid auth token");
});

it("the role root cannot be deleted while a user has it", async () => {
  const { client } = await openServer();
  await client.call("UserAdd", { name: "ann", options: { no_password: true } });
  await client.call("RoleAdd", { name: "root" });
  await client.call("UserGrantRole", { user: "ann", role: "root" });
  expect(await messageOf(client, "RoleDelete", { role: "root" })).toBe("invalid auth management");
  await client.call("UserRevokeRole", { name: "ann", role: "root" });
  expect(await messageOf(client, "RoleDelete", { role: "root" })).toBeUndefined();
});
