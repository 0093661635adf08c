// Clients in other languages. The tests download them, and need Python, Go, and Java with Maven.

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { beforeAll, describe, expect, it } from "vitest";
import { CLIENTS, expectFailover, MODES } from "./failover.ts";
import { begin } from "./tools.ts";

const INSTALL_MS = 600_000;

interface Client {
  readonly name: string;
  readonly installer: string;
  /** The arguments of the installer. */
  install(directory: string): readonly string[];
  command(directory: string): readonly string[];
  /** Default: all. */
  readonly modes?: readonly string[];
  /** Defines further tests. */
  more?(directory: () => string): void;
}

const PYTHON = {
  installer: "python3",
  install: (directory: string) => ["-m", "pip", "install", "--target", directory, "-r", "requirements.txt"],
};
const JAVA = {
  installer: "mvn",
  install: (directory: string) => ["--batch-mode", "dependency:copy-dependencies", `-DoutputDirectory=${directory}`],
};

const python = (file: string) => (directory: string) => ["env", `PYTHONPATH=${directory}`, "python3", file];
const java = (file: string) => (directory: string) => ["java", "-cp", join(directory, "*"), file];

function testCache(directory: () => string): void {
  it("answers reads from its cache until another replica changes the key", async () => {
    const cluster = await startProcessCluster();
    const [program, ...args] = [
      ...python("cache.py")(directory()),
      ...[0, 1].map((at) => String(cluster.redisPort(at))),
    ];
    const { stdout } = await begin(program!, args, "", { cwd: CLIENTS }).ended;
    expect(stdout).toMatch(/^reads of the replica: [12]\nsaw a write\nsaw the expiry of a field\n$/);
  });
}

const DOWNLOADED: readonly Client[] = [
  { name: "redis-py", ...PYTHON, command: python("client.py"), more: testCache },
  {
    name: "valkey-glide",
    ...PYTHON,
    command: python("glide_client.py"),
    modes: MODES.filter((mode) => mode === "proxy"),
  },
  {
    name: "go-redis",
    installer: "go",
    install: (directory) => ["build", "-o", directory, "client.go"],
    command: (directory) => [join(directory, "client")],
  },
  { name: "Jedis", ...JAVA, command: java("Client.java") },
  { name: "Redisson", ...JAVA, command: java("RedissonUser.java") },
];

for (const { command, install, installer, modes = MODES, more, name } of DOWNLOADED) {
  describe.skipIf(spawnSync(installer, ["--help"]).error !== undefined)(name, () => {
    let directory: string;
    beforeAll(async () => {
      directory = temporaryDirectory("client");
      await begin(installer, install(directory), "", { cwd: CLIENTS }).ended;
    }, INSTALL_MS);

    it.each(modes)("finds a live replica through a %s", (mode) => expectFailover(command(directory), mode));
    more?.(() => directory);
  });
}
