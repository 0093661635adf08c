// What a client of the proxy learns about a Redis Cluster. programs/proxy.all.test.ts runs real clients.
import { expect, it } from "vitest";
import { ask, openTestProxy } from "./open-proxy.ts";

it("in cluster mode, the proxy is the only node, with the address that the client has reached", async () => {
  const { connect, links, port } = await openTestProxy({ clusterMode: {} });
  const client = await connect();
  const id = await ask(client, "CLUSTER MYID");
  expect(id).toMatch(/^"[0-9a-f]{40}"$/);
  links[0]!.break();
  expect(await ask(client, "CLUSTER SLOTS")).toBe(`[[:0 :16383 ["127.0.0.1" :${port} ${id} []]]]`);
  expect(await ask(client, "RESET; CLUSTER NODES")).toContain(
    `${JSON.parse(id)} 127.0.0.1:${port}@0 myself,master - 0 0 1 connected 0-16383`,
  );
  expect(await ask(client, "INFO; CLUSTER INFO; HELLO 3")).toMatch(
    /redis_mode:cluster.*cluster_enabled:1.*cluster_state:ok.*"mode" "cluster"/s,
  );
  expect(await ask(client, "ASKING; READONLY; MSET a 1 b 2; MGET a b")).toBe('OK; OK; OK; ["1" "2"]');
  expect(await ask(client, "CLUSTER MEET a 1; CLUSTER KEYSLOT")).toMatch(
    /^-ERR unknown subcommand.*; -ERR wrong number/,
  );
});

it("in cluster mode, the node has the advertised address", async () => {
  const { connect } = await openTestProxy({ clusterMode: { advertise: { host: "db.example.com", port: 6379 } } });
  expect(await ask(await connect(), "CLUSTER SHARDS")).toMatch(
    /^\[\["slots" \[:0 :16383\] "nodes" .*"port" :6379 .*"endpoint" "db.example.com"/,
  );
});

it.each([
  ["123456789", 0x31c3],
  ["somekey", 11_058],
  ["foo{hash_tag}", 2515],
  ["{123456789}{b}", 0x31c3],
  ["foo{}{bar}", 8363],
])("CLUSTER KEYSLOT %s has the result of Redis", async (key, slot) => {
  const { connect } = await openTestProxy({ clusterMode: {} });
  expect(await ask(await connect(), `CLUSTER KEYSLOT ${key}`)).toBe(`:${slot}`);
});

it("without cluster mode, the error of CLUSTER SLOTS names the option", async () => {
  const { connect, direct } = await openTestProxy();
  for (const client of [await connect(), direct]) {
    expect(await ask(client, "CLUSTER SLOTS")).toMatch(
      /^-ERR This instance has cluster support disabled; .* --cluster-mode$/,
    );
    expect(await ask(client, "INFO; HELLO")).toMatch(/redis_mode:standalone.*cluster_enabled:0.*"mode" "standalone"/s);
  }
});
