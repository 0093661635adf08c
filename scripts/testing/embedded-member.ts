// A program for pack.all.test.ts, which runs it with the published packages: `embedded-member.js FOLDER PORT_OF_A PORT_OF_B`.
//
// It runs the member b of a cluster as a library, and searches for the longest loop that the memory counter permits. So its
// commands include one on each side of the limit. It prints the result, and goes on serving.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { call, createReplica, readGenesis, readPrivateKey, tryCall, whenReady } from "quorate";

const LOOP = `
  local text = ('x'):rep(400)
  for i = 1, ARGV[1] do text:byte(1, -1) end
  return redis.call('SET', 'longest', ARGV[1])`;

const [folder = "", ...ports] = process.argv.slice(2);
const peers = new Map(["a", "b"].map((name, at) => [name, { host: "127.0.0.1", port: Number(ports[at]) }]));
const replica = await createReplica({
  genesis: readGenesis(readFileSync(join(folder, "genesis.json"), "utf8"), "genesis.json"),
  member: "b",
  privateKey: await readPrivateKey(join(folder, "key.pem")),
  directory: join(folder, "data"),
  listen: peers.get("b")!,
  peers,
});
await whenReady(replica);

let permitted = 0;
let refused = 2 ** 16;
let refusal = "";
while (refused - permitted > 1) {
  const passes = (permitted + refused) / 2;
  const outcome = await tryCall(replica, ["EVAL", LOOP, 0, passes], { timeoutMs: 120_000 });
  if (outcome.kind === "committed") permitted = passes;
  else [refused, refusal] = [passes, outcome.error.message];
}
console.log(JSON.stringify({ longest: await call(replica, "GET", "longest"), refusal }));
