// A client of gRPC uses the keys of etcd.
import { TestClient } from "../../../../../services/etcd/test/client.ts";
import { Failure } from "../failure.ts";
import type { Request } from "../key-history.ts";
import type { Soak, Workload } from "../soak.ts";
import { PROGRAMS } from "../users.ts";
import { type Interface, readAll, useKeys } from "./shared-keys.ts";

const UNAVAILABLE = 14;
const REVISIONS = "1000";
/** The etcd error messages which mean that a command was not applied, each with its Quorate error code. */
const REFUSALS: readonly (readonly [RegExp, string])[] = [
  [/no leader/, "NOQUORUM"],
  [/too many requests/, "OVERLOADED"],
  [/permission denied|invalid auth token|authentication failed/, "NOAUTH"],
];

function translate({ code, message }: Error & { readonly code?: number }): never {
  const refusal = REFUSALS.find(([pattern]) => pattern.test(message));
  if (refusal !== undefined) throw new Failure("fail", refusal[1], message);
  throw new Failure("info", code === UNAVAILABLE ? "UNAVAILABLE" : `status ${code}`, message);
}

async function send(client: TestClient, { f, key, value }: Request): Promise<string | boolean | null> {
  if (f === "read") return (await client.call("Range", { key })).kvs?.[0].value ?? null;
  if (f !== "cas") return (await client.put(key, value)) > 0;
  const compare = [{ key, target: "VALUE", result: "EQUAL", value: value[0] }];
  return (
    (await client.call("Txn", { compare, success: [{ request_put: { key, value: value[1] } }] })).succeeded === true
  );
}

const ETCD: Interface = {
  name: "etcd",
  kinds: ["etcd"],
  async open({ etcdUrl, name }) {
    const user = { name: PROGRAMS.name, password: PROGRAMS.token };
    const client = await TestClient.connect(etcdUrl, { user }).catch(translate);
    // Otherwise a refusal has the same error as an unknown outcome.
    client.raw.headers["hasleader"] = "true";
    return { place: name, send: (request) => send(client, request).catch(translate), close: () => client.raw.close() };
  },
};

export async function etcd(soak: Soak): Promise<Workload> {
  await soak.replicas.run("ETCD.RETAIN", REVISIONS);
  return { ...useKeys(soak, ETCD), check: (endpoint) => readAll(soak, ETCD, endpoint) };
}
