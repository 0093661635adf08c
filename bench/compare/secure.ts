// The write rate of the set-up that docs/server.md recommends: the proxy, TLS to the replicas, and a user without all permissions.
// It is compared with etcd with TLS and such a user. In both systems, a write is encrypted once on its way to a member.
import { atEnd, RespClient } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { startProxy } from "@quorate/test-kit/proxy";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { EtcdClient } from "../../services/etcd/src/wire/client.ts";
import { startEtcd } from "../../services/etcd/test/programs/clusters.ts";
import { ETCD_VERSION } from "../../services/etcd/test/programs/tools.ts";
import { contenderOf, nameOf, type Server } from "./rates.ts";
import { cellsOf, inScope, inTurns } from "./turns.ts";

const USER = { name: "web", password: "another-secret" };
/** The rules of docs/server.md. */
const RULES = ["+@all", "-@dangerous", "+info", "+role"];
const READ_AND_WRITE = 2;

export function benchSecure(runs: number): Promise<Findings> {
  return inScope(async () => {
    const servers = [await startSecureQuorate(), await startSecureEtcd()];
    const rows: object[] = [];
    for (const connections of [64, 1]) {
      const load = { connections, pipeline: 1, operation: "write" } as const;
      const results = await inTurns(
        servers.map((server) => contenderOf(server, load)),
        runs,
      );
      rows.push(Object.assign({ load: nameOf(load) }, ...results.map((each, at) => cellsOf(servers[at]!.name, each))));
    }
    return { tables: { "": rows }, notes: [`etcd ${ETCD_VERSION}`] };
  });
}

async function startSecureQuorate(): Promise<Server> {
  const cluster = await startProcessCluster({ secure: true });
  const proxy = await startProxy(cluster);
  const administrator = await RespClient.connect(proxy.port);
  administrator.send(["AUTH", cluster.secrets!.token], ["USER.SET", USER.name, "PASSWORD", USER.password, ...RULES]);
  const replies = await administrator.replies(2);
  administrator.close();
  if (replies.join() !== "OK,OK") throw new Error(`the user cannot be made: ${replies.join(", ")}`);
  const pids = [proxy.process.pid!, ...cluster.serving.map((at) => cluster.process(at).pid!)];
  return {
    name: "Quorate",
    protocol: "redis",
    hasJit: true,
    ports: [proxy.port],
    pids,
    signIn: [USER.name, USER.password],
  };
}

async function startSecureEtcd(): Promise<Server> {
  const { pids, urls } = await startEtcd({ hasTls: true });
  const address = { url: urls.at(-1)!, tls: { rejectUnauthorized: false } };
  const administrator = await EtcdClient.connect(address);
  atEnd(() => administrator.close());
  for (const [name, role] of [
    ["root", "root"],
    [USER.name, "keys"],
  ]) {
    await administrator.call("UserAdd", { name, password: USER.password });
    await administrator.call("RoleAdd", { name: role });
    await administrator.call("UserGrantRole", { user: name, role });
  }
  const perm = { permType: READ_AND_WRITE, key: Buffer.from("key:"), rangeEnd: Buffer.from("key;") };
  await administrator.call("RoleGrantPermission", { name: "keys", perm });
  await administrator.call("AuthEnable", {});
  const { token } = await administrator.call<{ readonly token: string }>("Authenticate", USER);
  // The leader comes first, so that a single connection gets etcd's best case.
  const ports = urls.map((url) => Number(new URL(url).port)).toReversed();
  return { name: "etcd", protocol: "etcd", hasJit: false, ports, pids, signIn: [token] };
}
