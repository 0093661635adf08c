import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DEFAULT_LIMITS, genesisHash, LEVEL_MAX, type MachineSnapshot } from "@quorate/core";
import { createNodeCrypto, openBackup } from "@quorate/replica";
import { openDataDirectory } from "@quorate/replica/internals";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { openLocalCluster } from "../../src/cli/local/cluster-files.ts";
import { loadConfig } from "../../src/config/load-config.ts";
import { readReplicaFiles } from "../../src/config/replica-files.ts";
import { run } from "./run.ts";

const fresh = () => temporaryDirectory("init");

const load = (dir: string, name: string, flags: Record<string, string> = {}) =>
  loadConfig({
    file: join(dir, name, "quorate.yaml"),
    env: {},
    flags: new Map(Object.entries(flags)),
    directory: dir,
  });

const THREE = "a=10.0.0.1:9001,b=10.0.0.2:9001,c=c.example:9005";

/** Writes the backup of a cluster with values of up to 32 MiB, and returns its path. */
function writeBackup(): string {
  const path = join(fresh(), "backup");
  const snapshot = {
    index: 1,
    level: LEVEL_MAX,
    pieces: [Uint8Array.of(1)],
    close() {},
  } as unknown as MachineSnapshot;
  const old = { clusterId: "c".repeat(32), limits: { ...DEFAULT_LIMITS, valueBytesMax: 32 * 2 ** 20 } };
  writeFileSync(
    path,
    Buffer.concat([...openBackup(snapshot, { expectsBackups: false, lacksKeyAdministrator: false }, old).bytes]),
  );
  return path;
}

describe("quorate init", () => {
  it("removes no file of another init that writes to the same directory", async () => {
    const dir = join(fresh(), "cluster");
    const names = ["a", "b"];
    const runs = await Promise.all(
      names.map((name) => run("init", "--members", `${name}=10.0.0.1:9001`, "--dir", dir)),
    );
    const made = names.filter((_, at) => runs[at]!.code === 0);
    expect(made.length).toBeLessThan(2);
    expect(readdirSync(dir).sort()).toEqual(made.flatMap((name) => [name, "genesis.json"]));
  });

  it("writes the size of the largest value to the genesis, and refuses sizes that replicas cannot handle", async () => {
    const dir = join(fresh(), "cluster");
    const init = (mib: string) => run("init", "--members", THREE, "--dir", dir, "--value-mib", mib);
    for (const mib of ["7", "33"])
      expect(await init(mib)).toMatchObject({ code: 2, stderr: expect.stringContaining("from 8 to 32") });
    expect((await init("32")).code).toBe(0);
    const { genesis } = await readReplicaFiles(await load(dir, "a"));
    expect(genesis.limits.valueBytesMax).toBe(32 * 1024 * 1024);
  });

  it("writes the step rate to the genesis, and refuses one outside its bounds", async () => {
    const dir = join(fresh(), "cluster");
    const init = (steps: string) => run("init", "--members", THREE, "--dir", dir, "--step-rate", steps);
    expect(await init("199999")).toMatchObject({ code: 2, stderr: expect.stringContaining("from 200000 to 20000000") });
    expect((await init("4000000")).code).toBe(0);
    expect((await readReplicaFiles(await load(dir, "a"))).genesis.limits.stepsPerSecond).toBe(4_000_000);
  });

  it("restore keeps the size of the largest value, unless --value-mib gives another one", async () => {
    const root = fresh();
    const path = writeBackup();
    const mibAfter = async (name: string, ...flags: readonly string[]): Promise<number> => {
      await run("restore", path, "--members", THREE, "--dir", join(root, name), ...flags);
      return (await readReplicaFiles(await load(join(root, name), "a"))).genesis.limits.valueBytesMax / 2 ** 20;
    };
    expect([await mibAfter("same"), await mibAfter("other", "--value-mib", "16")]).toEqual([32, 16]);
    const { genesis } = await readReplicaFiles(await load(join(root, "other"), "a"));
    expect(genesis.restoredAt).toBeGreaterThan(0);
    expect(genesis.restoredFrom).toBe("c".repeat(32));
  });

  it("init and restore choose the window from --regions, and only where a window is allowed", async () => {
    const windowAfter = async (verb: readonly string[], members: string, ...flags: string[]) => {
      const dir = join(fresh(), "cluster");
      const { stdout } = await run(...verb, "--members", members, "--dir", dir, "--json", ...flags);
      const { window = 1 } = (await readReplicaFiles(await load(dir, "a"))).genesis;
      expect(JSON.parse(stdout).window).toBe(window);
      return window;
    };
    const far = "virginia,washington,dublin";
    expect(await windowAfter(["init"], THREE, "--regions", far)).toBe(9);
    expect(await windowAfter(["restore", writeBackup()], THREE, "--regions", far)).toBe(9);
    expect(await windowAfter(["init"], THREE, "--regions", "virginia,virginia,dublin")).toBe(1);
    expect(await windowAfter(["init"], THREE)).toBe(1);
    expect(await windowAfter(["init"], `${THREE},d=d:9001`, "--regions", `${far},tokyo`, "--byzantine", "1")).toBe(1);
    expect(await run("init", "--members", THREE, "--dir", fresh(), "--regions", "tokyo")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("--regions has 1 values for 3 members"),
    });
  });

  it("names quorate local only for members that have its addresses", async () => {
    const init = async (members: string, ...flags: string[]) =>
      (await run("init", "--members", members, "--dir", join(fresh(), "cluster"), ...flags)).stdout;
    const local = "r1=127.0.0.1:9001,r2=127.0.0.1:9002";
    expect(await init(local)).toMatch(/on this machine:\n {2}quorate local --dir \S+cluster'?\n/);
    for (const other of [init(THREE), init("a=127.0.0.1:9005"), init(local, "--secure")])
      expect(await other).toContain("Copy each folder");
  });

  it("creates a complete folder for each member", async () => {
    const dir = join(fresh(), "cluster");
    const { code, stdout } = await run("init", "--members", THREE, "--stakes", "2,1,1", "--dir", dir, "--json");
    expect(code).toBe(0);
    const answer = JSON.parse(stdout);
    expect(answer.members.map((member: { name: string }) => member.name)).toEqual(["a", "b", "c"]);
    const root = readFileSync(join(dir, "genesis.json"), "utf8");
    for (const name of ["a", "b", "c"]) {
      expect(readFileSync(join(dir, name, "genesis.json"), "utf8")).toBe(root);
      const loaded = await load(dir, name);
      const { genesis } = await readReplicaFiles(loaded);
      expect(genesis.clusterId).toBe(answer.clusterId);
      expect(genesis.fault).toEqual({ crash: 1, byzantine: 0 });
      expect(genesis.members.map(({ stake }) => stake)).toEqual([2, 1, 1]);
      const data = await openDataDirectory({
        directory: loaded.config.data,
        clusterId: genesis.clusterId,
        genesisHash: genesisHash(genesis, createNodeCrypto({ publicKeys: [] })),
        durability: "fsync",
      });
      expect(data.start).toEqual({ kind: "fresh" });
      await data.close();
      expect(loaded.config.servers.get("redis")?.listen).toEqual({ host: "127.0.0.1", port: 7001 });
      expect(loaded.config.servers.get("http")?.listen).toEqual({ host: "127.0.0.1", port: 8001 });
    }
    expect((await load(dir, "c")).config.peers.listen).toEqual({ host: "0.0.0.0", port: 9005 });
  });

  it("creates keys that only the owner can read, outside the data directories", async () => {
    const dir = fresh();
    await run("init", "--members", "a=127.0.0.1:1,b=127.0.0.1:2,c=127.0.0.1:3", "--dir", dir);
    for (const name of ["a", "b", "c"]) {
      expect(statSync(join(dir, name, "key.pem")).mode & 0o777).toBe(0o600);
      expect(readdirSync(join(dir, name, "data"))).toEqual(["meta.json"]);
    }
  });

  it("gives members on the same host different ports", async () => {
    const dir = fresh();
    await run("init", "--members", "a=127.0.0.1:1,b=localhost:2,c=10.0.0.1:3", "--dir", dir);
    const ports = await Promise.all(
      ["a", "b", "c"].map(async (name) => (await load(dir, name)).config.servers.get("redis")?.listen.port),
    );
    expect(ports).toEqual([7001, 7002, 7001]);
  });

  it("does not overwrite a cluster", async () => {
    const dir = fresh();
    expect((await run("init", "--members", THREE, "--dir", dir)).code).toBe(0);
    const before = readFileSync(join(dir, "genesis.json"), "utf8");
    const again = await run("init", "--members", THREE, "--dir", dir);
    expect(again.code).toBe(7);
    expect(readFileSync(join(dir, "genesis.json"), "utf8")).toBe(before);
  });

  it("writes nothing if the fault bounds are impossible", async () => {
    const dir = join(fresh(), "none");
    const { code, stderr } = await run("init", "--members", THREE, "--crash", "2", "--dir", dir);
    expect(code).toBe(7);
    expect(stderr).toContain("the fault bounds need n ≥ 2c + 1 = 5 members, but n = 3, c = 2. Instead: ");
    expect(() => statSync(dir)).toThrow();
  });

  it.each([
    [["--members", "a"], '--members takes name=host:port for each, as in a=10.0.0.1:9001, not "a"'],
    [["--members", "a=h:0"], "--members takes name=host:port"],
    [["--members", "a/b=h:1"], "--members takes name=host:port"],
    [["--members", "..=h:1"], "--members takes name=host:port"],
    [["--members", THREE, "--stakes", "1"], "--stakes has 1 values for 3 members"],
    [["--members", THREE, "--durability", "fsnc"], "fsync"],
    [[], "--members"],
  ])("exits 2 for %j and names %j", async (argv, message) => {
    const { code, stderr } = await run("init", ...argv, "--dir", fresh());
    expect(code).toBe(2);
    expect(stderr).toContain(message);
  });

  it("refuses two members with the same name", async () => {
    const { code, stderr } = await run("init", "--members", "a=h:1,a=h:2,c=h:3", "--dir", fresh());
    expect(code).toBe(7);
    expect(stderr).toContain("rename one");
  });
});

describe("readReplicaFiles refuses", () => {
  const made = async () => {
    const dir = fresh();
    await run("init", "--members", THREE, "--dir", dir);
    return dir;
  };

  it("the key of another member or a wrong name, but no missing or further addresses", async () => {
    const dir = await made();
    const flags = { member: "aa", "peers.addresses": "b=h:1,d=h:2" };
    await expect(readReplicaFiles(await load(dir, "a", flags))).rejects.toMatchObject({
      code: "configuration",
      problems: [{ key: "member", where: "--member", what: "the genesis has no member aa; did you mean a?" }],
    });
    await expect(readReplicaFiles(await load(dir, "a", { key: "b/key.pem" }))).rejects.toThrow(/key of b, not of a/);
  });

  it("a key that other users can read", async () => {
    const dir = await made();
    const { chmodSync } = await import("node:fs");
    chmodSync(join(dir, "a", "key.pem"), 0o640);
    await expect(readReplicaFiles(await load(dir, "a"))).rejects.toThrow(/key\.pem.*chmod 600/);
  });

  it("a genesis of another version, with unknown fields or with impossible values", async () => {
    const dir = await made();
    const path = join(dir, "a", "genesis.json");
    const genesis = JSON.parse(readFileSync(path, "utf8"));
    const attempt = async (changed: object) => {
      writeFileSync(path, JSON.stringify(changed));
      return readReplicaFiles(await load(dir, "a"));
    };
    await expect(attempt({ ...genesis, formatVersion: 9 })).rejects.toThrow(/formatVersion is 9/);
    await expect(attempt({ ...genesis, level: 9, later: 1 })).rejects.toThrow(
      /feature level 9.*install a newer version/,
    );
    await expect(attempt({ ...genesis, extra: 1 })).rejects.toThrow(/genesis .*extra/);
    await expect(attempt({ ...genesis, fault: { crash: 2, byzantine: 0 } })).rejects.toThrow(/the fault bounds need/);
    await expect(attempt({ ...genesis, limits: { ...genesis.limits, gcDepth: 0 } })).rejects.toThrow(/gcDepth/);
    writeFileSync(path, "{");
    await expect(readReplicaFiles(await load(dir, "a"))).rejects.toThrow(/invalid JSON/);
  });
});

describe("the operators of a new cluster", () => {
  const MEMBERS = ["--members", `${THREE},d=10.0.0.4:9001`];
  const KEY = "ab".repeat(32);
  const operatorsIn = (dir: string) => JSON.parse(readFileSync(join(dir, "genesis.json"), "utf8")).operators;

  async function expectOperator(dir: string, name: string): Promise<void> {
    expect(statSync(join(dir, name)).mode & 0o777).toBe(0o600);
    const key = (await run("key", "make", join(dir, name))).stdout.trim().replace("key:", "");
    expect(operatorsIn(dir)).toEqual({ keys: [key], threshold: 1 });
  }

  it.each(["init", "init --secure --json", "restore --json", "restore --secure"])(
    "are one new key after %s in Byzantine mode",
    async (line) => {
      const dir = fresh();
      const backup = line.startsWith("restore") ? [writeBackup()] : [];
      const { stdout } = await run(...line.split(" "), ...backup, ...MEMBERS, "--byzantine", "1", "--dir", dir);
      expect(stdout).toContain(join(dir, "operator.key"));
      await expectOperator(dir, "operator.key");
    },
  );

  it.each([
    ["operator.key", false],
    ["admin.key", true],
  ])("are the key %s in a local cluster in Byzantine mode", async (name, admin) => {
    const { directory } = await openLocalCluster({ directory: fresh(), replicas: 4, byzantine: 1, admin });
    await expectOperator(directory, name);
  });

  it.each([
    ["in crash mode", [], undefined],
    ["with --operators", ["--byzantine", "1", "--operators", KEY], { keys: [KEY], threshold: 1 }],
  ])("get no new key %s", async (_, flags, operators) => {
    const dir = fresh();
    const { stdout } = await run("init", ...MEMBERS, "--dir", dir, ...flags);
    expect(operatorsIn(dir)).toEqual(operators);
    expect([stdout, ...readdirSync(dir)].join()).not.toContain("operator.key");
  });

  it("must be named if they have a threshold", async () => {
    const result = await run("init", ...MEMBERS, "--dir", fresh(), "--byzantine", "1", "--operator-threshold", "2");
    expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining("needs --operators") });
  });
});
