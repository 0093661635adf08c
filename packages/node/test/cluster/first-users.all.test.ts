import { createHash } from "node:crypto";
import { rmSync } from "node:fs";
import { toHex } from "@quorate/core";
import { createAccess, type RunningReplica } from "@quorate/server";
import { waitUntil } from "@quorate/test-kit";
import { describe, expect, it, onTestFinished } from "vitest";
import { call, makeKeyPair, newGenesis } from "../../src/index.ts";
import { createLocalCluster, type LocalClusterOptions } from "../../src/run/local-cluster.ts";

const TOKEN = "a".repeat(64);
const hashOf = (token: string): string => createHash("sha256").update(token).digest("hex");
const ADMIN = ["admin", "TOKENHASH", hashOf(TOKEN), "+@all"];
const users = [ADMIN, ["web", "+@read"]];

/**
 * Starts a cluster that has users from its genesis. From the moment that each replica opens its servers, it keeps checking
 * whether the replica would refuse a client that has not signed in. Returns the cluster, and the set of the error codes seen;
 * undefined in this set means that such a client was accepted.
 */
async function startWatched(options: LocalClusterOptions = {}) {
  const answers = new Set<string | undefined>();
  let isWatching = true;
  onTestFinished(() => {
    isWatching = false;
  });
  const cluster = await createLocalCluster({
    ...options,
    users: options.byzantine ? [[...ADMIN, "KEY", toHex(makeKeyPair().publicKey)], ...users.slice(1)] : users,
    openServers: async (replica) => {
      const access = createAccess(replica);
      const ask = (): void => void answers.add(access.refusal("", replica.commands.get("get")!)?.split(" ")[0]);
      const watch = (): void => {
        ask();
        if (isWatching) setTimeout(watch);
      };
      replica.onCommit(ask);
      watch();
      return [];
    },
  });
  onTestFinished(() => cluster.close());
  return { cluster, answers };
}

const signIn = (replica: RunningReplica, token: string) => createAccess(replica).signIn(undefined, token);

describe("a cluster with users in its genesis", () => {
  it.each([
    { replicas: 1, byzantine: 0 },
    { replicas: 3, byzantine: 0 },
    { replicas: 4, byzantine: 1 },
  ])("creates them without a command, and never serves an anonymous client: %o", async (options) => {
    const { answers, cluster } = await startWatched(options);
    for (const replica of cluster.replicas) expect(replica!.usersRevision).toBe(2);
    await waitUntil(() => answers.has("NOAUTH"));
    expect([...answers].sort()).toEqual(["LOADING", "NOAUTH"]);
    if (options.byzantine === 0) expect(await signIn(cluster.replica(0), TOKEN)).toBe("admin");
  });

  it("keeps a revoked token revoked after a restart, a lost disk, and on a new member and an observer", async () => {
    const { answers, cluster } = await startWatched();
    const next = "b".repeat(64);
    await call(cluster.replica(0), "USER.SET", "admin", "NOTOKENS", "TOKEN", next);
    await cluster.kill(1);
    await cluster.start(1);
    await cluster.ready();
    await cluster.stop(2);
    rmSync(cluster.directoryOf(2), { recursive: true });
    await cluster.start(2);
    await cluster.ready();
    await cluster.add();
    await cluster.addObserver();
    for (const replica of cluster.replicas) {
      await call(replica!, "DBSIZE");
      expect([await signIn(replica!, TOKEN), await signIn(replica!, next)]).toEqual([undefined, "admin"]);
    }
    expect([...answers].sort()).toEqual(["LOADING", "NOAUTH"]);
  });
});

describe("a new genesis", () => {
  const members = [{ name: "a", stake: 1, publicKey: makeKeyPair().publicKey }];
  const base = { members, fault: { crash: 0, byzantine: 0 } };

  it.each([
    [[], /has 0 users/],
    [[[]], /user 1 is invalid/],
    [[["web", "+@read"], ADMIN], /user web is invalid .*administer/],
    [[ADMIN, ["web", "+@reed"]], /user web is invalid .*categor/],
    [[["admin", "PASSWORD", "swordfish", "+@all"]], /^(?!.*swordfish).*user admin is invalid/s],
    [Array.from({ length: 65 }, () => ADMIN), /has 65 users/],
  ])("refuses users that the first commit cannot create: %#", (users, message) => {
    expect(() => newGenesis({ ...base, users })).toThrow(message);
  });
});
