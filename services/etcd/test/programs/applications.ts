// Applications that keep their data in etcd, with their usual settings. Each member is killed in turn, because an application chooses
// the member for its watch or its lease.
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { sendToS3 } from "@quorate/replica/internals";
import { atEnd, freePorts } from "@quorate/test-kit";
import { S3_KEY, startSeaweedfs } from "@quorate/test-kit/seaweedfs";
import { EVERYTHING, type Json, TestClient } from "../client.ts";
import type { Members } from "./clusters.ts";
import type { Suite } from "./suite.ts";
import { application } from "./tools.ts";

const PATIENCE_SECONDS = 60;

/** Runs `check` with all members up, and then once with each member killed. `check` gets a different `name` each time. */
async function withEachKill(
  suite: Suite,
  members: Members,
  check: (when: string, name: string, client: TestClient) => Promise<unknown>,
): Promise<void> {
  await check("with all members", "first", await TestClient.connect(members.urls[0]!));
  if (suite.options.victim === undefined) return;
  for (const index of members.urls.keys()) {
    await members.kill(index);
    const client = await TestClient.connect(members.urls.at(index - 1)!);
    // etcd may have lost its leader.
    await client.attempt("Range", { key: "a" });
    await check(`without member ${index + 1}`, `without${index + 1}`, client);
    await members.start(index);
  }
}

const textAt = (url: string, init?: RequestInit): Promise<string> =>
  fetch(url, init).then(async (response) => `${response.status} ${await response.text()}`, String);

/**
 * Tests the reverse proxy Traefik against the cluster's etcd API. Traefik watches a key prefix, and lists that prefix after each
 * event.
 */
export async function traefikSuite(suite: Suite): Promise<void> {
  const program = application("traefik");
  const members = await suite.options.start();
  const [port, backendPort] = await freePorts(2);
  const backend = createServer((request, response) => response.end(`served ${request.url}`));
  await once(backend.listen(backendPort, "127.0.0.1"), "listening");
  atEnd(() => backend.close().closeAllConnections());
  const setUp = await TestClient.connect(members.urls[0]!);
  await setUp.put("traefik/http/services/shop/loadbalancer/servers/0/url", `http://127.0.0.1:${backendPort}`);
  suite.background("traefik", [
    ...[program, "--global.checknewversion=false", `--entrypoints.web.address=127.0.0.1:${port}`],
    `--providers.etcd.endpoints=${members.urls.map((url) => new URL(url).host).join()}`,
  ]);
  await withEachKill(suite, members, async (when, name, client) => {
    const router = `traefik/http/routers/${name}`;
    const page = () => textAt(`http://127.0.0.1:${port}/${name}`);
    await client.put(`${router}/service`, "shop");
    await client.put(`${router}/rule`, `Path(\`/${name}\`)`);
    await suite.check(`a new route serves ${when}`, /^200 served/, page, PATIENCE_SECONDS);
    await client.call("DeleteRange", { key: `${router}/`, range_end: `${router}0` });
    await suite.check(`a deleted route ends ${when}`, /^404/, page, PATIENCE_SECONDS);
  });
}

/**
 * Tests the object store SeaweedFS against the cluster's etcd API. Its metadata server, the filer, keeps the names and the
 * locations of objects there.
 */
export async function seaweedfsSuite(suite: Suite): Promise<void> {
  const program = application("seaweedfs", "weed");
  const members = await suite.options.start();
  const bucket = "shop";
  const filer = `[etcd]\nenabled = true\nservers = "${members.urls.map((url) => new URL(url).host).join()}"`;
  const options = { endpoint: await startSeaweedfs(program, { bucket, filer }), env: S3_KEY };
  const send = (request: Omit<Parameters<typeof sendToS3>[0], "bucket">): Promise<string> =>
    sendToS3({ ...request, bucket }, options).then(({ body }) => `ok ${body}`, String);
  await withEachKill(suite, members, async (when, name, client) => {
    const keys = ["kept", "deleted"].map((each) => `${name}/${each}`);
    const write = async () =>
      await Promise.all(keys.map((key) => send({ method: "PUT", key, body: Buffer.from(key) })));
    await suite.check(`objects are written ${when}`, /^ok ,ok $/, write);
    await send({ method: "DELETE", key: keys[1]! });
    const list = async () =>
      (await send({ method: "GET", key: "", query: { prefix: `${name}/` } })).match(/<Key>[^<]*/g);
    await suite.check(`a list lacks the deleted object ${when}`, new RegExp(`^<Key>${name}/kept$`), list);
    await suite.check(`the first object is read ${when}`, /^ok first\/kept$/, () =>
      send({ method: "GET", key: "first/kept" }),
    );
    const stored = async () => JSON.stringify(await client.call("Range", { ...EVERYTHING, keys_only: true }));
    await suite.check(`its entry is a key of etcd ${when}`, new RegExp(`${bucket}/${name}.{1,6}kept`), stored);
  });
}

/** Tests two Vault servers, which keep their secrets in etcd, and elect the active server with a lock. */
export async function vaultSuite(suite: Suite): Promise<void> {
  const program = application("vault");
  const members = await suite.options.start();
  const ports = await freePorts(4);
  const headers: Record<string, string> = {};
  const ask = (at: number, path: string, body?: object): Promise<string> =>
    textAt(`http://127.0.0.1:${ports[at]}/v1/${path}`, {
      headers,
      ...(body && { method: "POST", body: JSON.stringify(body) }),
    });
  const start = async (at: number) => {
    const [address, peers] = [ports[at], ports[2 + at]].map((port) => `127.0.0.1:${port}`);
    const config = {
      storage: { etcd: { address: members.urls.join(), ha_enabled: "true" } },
      listener: { tcp: { address, cluster_address: peers, tls_disable: true } },
      ...{ api_addr: `http://${address}`, cluster_addr: `https://${peers}`, disable_mlock: true },
    };
    writeFileSync(join(suite.folder, `${at}.json`), JSON.stringify(config));
    const server = suite.background(`vault${at}`, [program, "server", `-config=${at}.json`]);
    if (!(await suite.check(`server ${at + 1} starts`, /^200/, () => ask(at, "sys/seal-status"), PATIENCE_SECONDS)))
      throw new Error(server.read().slice(-3000));
    return server;
  };
  const activeSince = async (): Promise<string> => /"active_time":"[^"]+"/.exec(await ask(0, "sys/leader"))![0];

  const first = await start(0);
  await start(1);
  const secrets: Json = JSON.parse((await ask(0, "sys/init", { secret_shares: 1, secret_threshold: 1 })).slice(4));
  headers["x-vault-token"] = secrets.root_token;
  for (const [at, [role, status]] of [["active", /^200/] as const, ["a standby", /^429/] as const].entries()) {
    await ask(at, "sys/unseal", { key: secrets.keys[0] });
    await suite.check(`server ${at + 1} becomes ${role}`, status, () => ask(at, "sys/health"), PATIENCE_SECONDS);
  }
  await ask(0, "sys/mounts/secret", { type: "kv" });
  const since = await activeSince();
  const names = [] as string[];
  await withEachKill(suite, members, async (when, name) => {
    names.push(name);
    await suite.check(`a secret is written ${when}`, /^204/, () => ask(0, `secret/${name}`, { word: name }));
    await suite.check(`the standby returns it ${when}`, new RegExp(`"word":"${name}"`), () => ask(1, `secret/${name}`));
  });
  suite.count("the active server has kept its lock", (await activeSince()) === since);
  first.child.kill("SIGKILL");
  await suite.fault(members);
  await suite.check(
    "the standby becomes active when the lease ends",
    /^200/,
    () => ask(1, "sys/health"),
    PATIENCE_SECONDS,
  );
  await suite.check("it lists all secrets", new RegExp(names.join('","')), () => ask(1, "secret?list=true"));
}
