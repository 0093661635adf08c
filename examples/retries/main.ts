// Runs retries.py and retries.go against three replica processes, and kills one replica after the other.

import assert from "node:assert/strict";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { startProcess, temporaryDirectory } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { RollingKills } from "@quorate/test-kit/rolling-kills";
import { runExample } from "../shared/processes.ts";
import { sizeArgument } from "../shared/size.ts";

const COUNT = sizeArgument("commands", { usual: 10_000, unit: 100, most: 1_000_000 });
const FIRST_PROGRESS = `has counted to ${COUNT / 4}`;

const cwd = import.meta.dirname;
const built = temporaryDirectory("retries");

const LANGUAGES = [
  {
    name: "Python",
    needs: "Python 3.15 or newer, with pip",
    install: ["python3", "-m", "pip", "install", "--quiet", "--target", built, "-r", "requirements.txt"],
    command: ["python3", "retries.py"],
  },
  {
    name: "Go",
    needs: "Go 1.27 or newer",
    install: ["go", "build", "-o", built, "."],
    command: [join(built, "retries")],
  },
];

async function isInstalled({ install, name, needs }: (typeof LANGUAGES)[number]): Promise<boolean> {
  const installer = startProcess(install, {
    cwd,
    env: { ...process.env, TMPDIR: built },
    stdio: ["ignore", "ignore", "inherit"],
  });
  const [code] = await once(installer, "exit").catch(() => []);
  if (code === 0) return true;
  console.error(`${name} is skipped. It needs ${needs}, and downloads its Redis client.`);
  process.exitCode = 1;
  return false;
}

await runExample(async () => {
  const installed = [];
  const chosen = LANGUAGES.filter(({ name }) => name === (process.argv[3] ?? name));
  if (chosen.length === 0) throw new Error("give Python or Go after the number of commands");
  for (const language of chosen) if (await isInstalled(language)) installed.push(language);
  const cluster = await startProcessCluster({ replicas: 3 });
  const addresses = cluster.serving.map((index) => `127.0.0.1:${cluster.redisPort(index)}`);
  for (const { command, name } of installed) {
    const kills = new RollingKills(cluster, [0, 1, 2], 0);
    const env = { ...process.env, PYTHONPATH: built, COUNT: String(COUNT) };
    const child = startProcess([...command, ...addresses], { cwd, env, stdio: ["ignore", "pipe", "inherit"] });
    createInterface(child.stdout!)
      .on("line", (line) => console.log(`${name}: ${line}`))
      .on("line", (line) => line === FIRST_PROGRESS && kills.start());
    assert.deepEqual(await once(child, "close"), [0, null]);
    await kills.stop();
    console.log(`${name}: killed replicas: ${kills.count}`);
    assert.ok(kills.count > 0);
  }
});
