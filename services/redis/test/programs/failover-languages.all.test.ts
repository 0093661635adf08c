// Clients in other languages. The tests download them, and need Python, Go, and Java with Maven.

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { temporaryDirectory, WITH_LARGE_PROGRAMS } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { beforeAll, describe, expect, it } from "vitest";
import { CLIENTS, testFailover } from "./failover.ts";
import { begin } from "./tools.ts";

const INSTALL_MS = 600_000;

interface Client {
  readonly name: string;
  readonly installer: string;
  readonly isLarge?: true;
  /** Returns the arguments with which `installer` installs the client into `directory`. */
  install(directory: string): readonly string[];
  command(directory: string): readonly string[];
  /**
   * The ways in which this client is tested to find another replica after a failure: through Redis's Sentinel protocol
   * ("sentinel"), through HAProxy ("proxy"), or by default both.
   */
  readonly modes?: readonly string[];
  /** Defines additional tests for this client. `directory` returns the folder in which the client is installed. */
  more?(directory: () => string): void;
}

const PYTHON = {
  installer: "python3",
  install: (directory: string) => ["-m", "pip", "install", "--target", directory, "-r", "requirements.txt"],
};
const JAVA = {
  installer: "mvn",
  isLarge: true as const,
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
    modes: ["proxy"],
  },
  {
    name: "go-redis",
    installer: "go",
    isLarge: true,
    install: (directory) => ["build", "-o", directory, "client.go"],
    command: (directory) => [join(directory, "client")],
  },
  { name: "Jedis", ...JAVA, command: java("Client.java") },
  { name: "Redisson", ...JAVA, command: java("RedissonUser.java") },
];

for (const { command, install, installer, isLarge, modes, more, name } of DOWNLOADED) {
  describe.skipIf((isLarge && !WITH_LARGE_PROGRAMS) || spawnSync(installer, ["--help"]).error !== undefined)(
    name,
    () => {
      let directory: string;
      beforeAll(async () => {
        directory = temporaryDirectory("client");
        await begin(installer, install(directory), "", { cwd: CLIENTS }).ended;
      }, INSTALL_MS);

      testFailover(() => command(directory), modes);
      more?.(() => directory);
    },
  );
}
