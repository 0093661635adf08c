// Opens replicas as an application does: keys, genesis, data directories and TLS links.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/test-kit";
import { afterEach, expect, it, onTestFinished } from "vitest";
import { presence, presenceModule } from "../../../../examples/presence/presence.ts";
import {
  call,
  createReplica,
  type Genesis,
  type KeyPair,
  type Listen,
  makeKeyPair,
  newDataDirectory,
  newGenesis,
  printGenesis,
  type Replica,
  readGenesis,
  readPrivateKey,
  StorageError,
  whenReady,
  writePrivateKey,
} from "../../src/index.ts";
import { createReplica as createWithServices } from "../../src/service.ts";

const running = new Set<Replica>();
const folders: string[] = [];
afterEach(async () => {
  await Promise.all([...running].map((replica) => replica.close()));
  running.clear();
  for (const folder of folders.splice(0)) await rm(folder, { recursive: true, force: true });
});

const NAMES = ["a", "b", "c"];

interface Cluster {
  readonly folder: string;
  readonly keys: readonly KeyPair[];
  readonly genesis: Genesis;
  readonly peers: ReadonlyMap<string, Listen>;
}

async function newCluster(): Promise<Cluster> {
  const folder = await mkdtemp(join(tmpdir(), "quorate-embedding-"));
  folders.push(folder);
  const keys = NAMES.map(makeKeyPair);
  const members = NAMES.map((name, at) => ({ name, stake: 1, publicKey: keys[at]!.publicKey }));
  const genesis = newGenesis({ members, fault: { crash: 1, byzantine: 0 } });
  for (const name of NAMES) await newDataDirectory({ directory: join(folder, name), genesis });
  const ports = await freePorts(NAMES.length);
  const peers = new Map(NAMES.map((name, at) => [name, { host: "127.0.0.1", port: ports[at]! }] as const));
  return { folder, keys, genesis, peers };
}

async function open(cluster: Cluster, name: string): Promise<Replica> {
  const { folder, genesis, keys, peers } = cluster;
  const replica = await createReplica({
    genesis,
    member: name,
    privateKey: keys[NAMES.indexOf(name)]!.privateKey,
    directory: join(folder, name),
    listen: peers.get(name)!,
    peers,
  });
  running.add(replica);
  return replica;
}

it("createReplica opens three replicas that serve, and one restarts with its data", async () => {
  const cluster = await newCluster();
  const [a, b, c] = await Promise.all(NAMES.map((name) => open(cluster, name)));
  await Promise.all([a!, b!, c!].map((replica) => whenReady(replica)));
  expect(await call(a!, "SET", "k", "1")).toBe("OK");
  await b!.close();
  running.delete(b!);
  expect(await call(c!, "INCR", "k")).toBe(2);
  const back = await open(cluster, "b");
  await whenReady(back);
  expect(await call(back, "GET", "k")).toBe("2");
});

it("createReplica of quorate/service opens the server of an application's service", async () => {
  const { folder, genesis, keys, peers } = await newCluster();
  const replica = await createWithServices({
    genesis,
    member: "a",
    privateKey: keys[0]!.privateKey,
    directory: join(folder, "a"),
    listen: peers.get("a")!,
    peers,
    modules: [presenceModule],
    servers: { services: [presence], presence: { listen: { host: "127.0.0.1", port: 0 } } },
  });
  running.add(replica);
  expect(replica.status().servers.map(({ name }) => name)).toEqual(["presence"]);
});

it("createReplica refuses a version of Node.js that may lack the functions of a module", async () => {
  const cluster = await newCluster();
  const { node } = process.versions;
  onTestFinished(() => void Object.defineProperty(process.versions, "node", { value: node }));
  Object.defineProperty(process.versions, "node", { value: "24.1.0" });
  await expect(open(cluster, "a")).rejects.toMatchObject({
    code: "configuration",
    message: expect.stringContaining("Node.js 24.1.0 is too old"),
  });
});

it("whenReady rejects after an abort if there is no quorum", async () => {
  const cluster = await newCluster();
  const alone = await open(cluster, "a");
  await expect(whenReady(alone, { signal: AbortSignal.timeout(200) })).rejects.toMatchObject({ name: "TimeoutError" });
  const waiting = whenReady(alone);
  await alone.close();
  await expect(waiting).rejects.toThrow("a was closed before it was ready");
});

it("newDataDirectory refuses an existing directory; genesis and keys can be read back", async () => {
  const { folder, genesis, keys } = await newCluster();
  await expect(newDataDirectory({ directory: join(folder, "a"), genesis })).rejects.toBeInstanceOf(StorageError);
  expect(readGenesis(printGenesis(genesis), "genesis.json")).toEqual(genesis);
  const path = join(folder, "key.pem");
  await writePrivateKey(path, keys[0]!.privateKey);
  expect((await readPrivateKey(path)).equals(keys[0]!.privateKey)).toBe(true);
});
