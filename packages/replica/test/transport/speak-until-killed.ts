// Child process: one member that echoes every frame and prints its events, until it is killed. Its options are an
// argument in JSON.
import { createPrivateKey } from "node:crypto";
import { publicKeyOf } from "../../src/crypto/keys.ts";
import { createTlsTransport } from "../../src/transport/index.ts";
import { rosterOf } from "./rosters.ts";
import { TEST_TUNING } from "./tls-cluster.ts";

const { address, boot, clusterId, keys, self } = JSON.parse(process.argv[2]!);
const transport = createTlsTransport({
  cluster: { clusterId, genesisHash: new Uint8Array(32).fill(9) },
  boot,
  listen: { host: "127.0.0.1", port: 0 },
  addresses: () => new Map([[`r${2 - self}`, address]]),
  tuning: TEST_TUNING,
});
const pairs = (keys as string[])
  .map((pem) => createPrivateKey(pem))
  .map((privateKey) => ({ privateKey, publicKey: publicKeyOf(privateKey) }));
transport.setPeers(rosterOf(pairs, self));
const say = (what: string): boolean => process.stdout.write(`${what}\n`);
await transport.open({
  up: (peer) => say(`up ${peer}`),
  down: (peer) => say(`down ${peer}`),
  frame: (from, bytes) => transport.send(from, "blocks", bytes),
});
say(`port ${transport.port}`);
