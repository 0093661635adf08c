// Clients in other languages. The tests download them, and need Python, Go, and Java with Maven.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { beforeAll, describe, it } from "vitest";
import { CLIENTS, expectFailover, MODES } from "./failover.ts";
import { begin } from "./tools.ts";

const INSTALL_MS = 600_000;

interface Client {
  readonly name: string;
  readonly installer: string;
  /** The arguments of the installer. */
  install(directory: string): readonly string[];
  command(directory: string): readonly string[];
}

const DOWNLOADED: readonly Client[] = [
  {
    name: "redis-py",
    installer: "python3",
    install: (directory) => ["-m", "pip", "install", "--target", directory, "-r", "requirements.txt"],
    command: (directory) => ["env", `PYTHONPATH=${directory}`, "python3", "client.py"],
  },
  {
    name: "go-redis",
    installer: "go",
    install: (directory) => ["build", "-o", directory, "client.go"],
    command: (directory) => [join(directory, "client")],
  },
  {
    name: "Jedis",
    installer: "mvn",
    install: (directory) => ["--batch-mode", "dependency:copy-dependencies", `-DoutputDirectory=${directory}`],
    command: (directory) => ["java", "-cp", join(directory, "*"), "Client.java"],
  },
];

for (const { command, install, installer, name } of DOWNLOADED) {
  describe.skipIf(spawnSync(installer, ["--help"]).error !== undefined)(name, () => {
    let directory: string;
    beforeAll(async () => {
      directory = temporaryDirectory("client");
      await begin(installer, install(directory), "", { cwd: CLIENTS }).ended;
    }, INSTALL_MS);

    it.each(MODES)("finds a live replica through a %s", (mode) => expectFailover(command(directory), mode));
  });
}
