// The cost of permissions: writes of a restricted user compared with writes to a cluster without users, in seven alternating
// pairs.
import { RespClient } from "@quorate/test-kit";
import { copyBundle } from "../cluster/bundle.ts";
import { type System, warmUp } from "./compare.ts";
import { compare, small, start } from "./versions.ts";

const TOKEN = "0".repeat(32);
const ROOT = [`USER.SET root TOKEN ${TOKEN} +@all`, `AUTH ${TOKEN}`];
/**
 * The five ACL key patterns of the user whose permission checks the benchmark measures. The keys that the benchmark writes match
 * only the last pattern.
 */
const PATTERNS = "~session:* ~cart:* ~user:*:name %R~config:* ~[a-z]*";

/**
 * The commands that set up each kind of restricted user, by a description of that kind. They restrict the user `default`, because
 * the benchmark's clients do not sign in, and so act as that user.
 */
const SETUPS: Readonly<Record<string, readonly string[]>> = {
  "five key patterns": [...ROOT, `ACL SETUSER default on nopass ${PATTERNS} +@read +@write +@connection -@dangerous`],
  "a tenant with all quotas": [
    ...ROOT,
    "TENANT.SET shop KEYS 100000000 BYTES 100000000000 CONNECTIONS 1000 STEPS 1000000000",
    "USER.SET default +@all TENANT shop",
    "ACL SETUSER default nopass",
  ],
};

export async function benchPermissions(): Promise<object[]> {
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const rows: object[] = [];
  for (const [user, lines] of Object.entries(SETUPS)) {
    const systems: System[] = [];
    try {
      for (const setup of [lines, []]) {
        systems.push(await start(bundle.entry));
        await run(systems.at(-1)!, setup);
        await warmUp(systems.at(-1)!);
      }
      rows.push({ user, ...(await compare(systems, small("write", 64), "without users")) });
    } finally {
      await Promise.all(systems.map(({ members }) => members.close()));
    }
  }
  return rows;
}

async function run({ network }: System, lines: readonly string[]): Promise<void> {
  const client = await RespClient.connect(network.members[0]!.redis.port);
  for (const line of lines) {
    const reply = await client.run(...line.split(" "));
    if (reply !== "OK") throw new Error(`${line}: ${reply}`);
  }
  client.close();
}
