// Runs the commands of docs/bootstrap.md. Those for Compose and Kubernetes need an orchestrator, so `deploy/test` must have them.
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { freePorts, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { start } from "../packages/node/test/cli/run.ts";

const read = (path: string): string => readFileSync(new URL(`../${path}`, import.meta.url), "utf8");
const blocksOf = (page: string): string[] =>
  [...read(`docs/${page}.md`).matchAll(/```sh\n([^`]*)\n```/g)].map(([, block]) => block!);

/**
 * For the documentation pages on Compose and on Kubernetes, a pattern of the commands that the deployment tests do not run. Each
 * page names these exceptions below "What was tested". The commands that build the image are among them, because
 * `deploy/test/run.sh` builds it with another program.
 */
const NOT_RUN = {
  compose: /^(npm run build|docker build|cd) ?|redis-cli|--wait|--profile full|compose cp/,
  kubernetes: /port-forward|redis-cli/,
};

it.each(["compose", "kubernetes"] as const)("deploy/test runs the commands of docs/%s.md", (page) => {
  const source = read(`deploy/test/${page}.ts`);
  const run = [...source.matchAll(/documented\(\s*(".*")/g)].map(([, text]) => JSON.parse(text!).split(";")[0]);
  const shown = blocksOf(page)
    .flatMap((block) => block.split("\n"))
    .map((line) => line.replace(/ +(#.*|&&)$/, ""));
  expect(new Set(run)).toEqual(new Set(shown.filter((line) => !NOT_RUN[page].test(line))));
});

it("the repair in docs/kubernetes.md deletes no volume if the backup fails", () => {
  const repair = blocksOf("kubernetes").find((block) => block.includes("delete pvc"));
  const programs = 'kubectl() { echo "$1"; [ "$1" != exec ]; }; helm() { echo "$1"; }';
  expect(spawnSync("sh", ["-c", `${programs}\n${repair}`], { encoding: "utf8" }).stdout).toBe("exec\n");
});

it.skipIf(spawnSync("openssl", ["version"]).status !== 0)(
  "the commands of docs/bootstrap.md form a cluster",
  async () => {
    const [secrets = "", line = "", ...others] = blocksOf("bootstrap");
    expect(others).toEqual([]);
    const made = temporaryDirectory("secrets");
    const ports = await freePorts(6);
    execFileSync("sh", ["-ec", secrets], { cwd: made });
    expect(statSync(join(made, "join.secret")).mode & 0o077).toBe(0);
    const command = await quorateCommand();
    const logs = ["", "", ""];
    for (const [at, name] of [..."abc"].entries()) {
      const cwd = temporaryDirectory(name);
      cpSync(made, cwd, { recursive: true });
      const [, ...words] = line
        .replace("--member a", `--member ${name}`)
        .replace("0.0.0.0:9001", `127.0.0.1:${ports[at]}`)
        .replace("127.0.0.1:8001", `127.0.0.1:${ports[at + 3]}`)
        .replace(/10\.0\.0\.(\d):9001/g, (_, number) => `127.0.0.1:${ports[number - 1]}`)
        .split(/[\s\\]+/);
      const child = startProcess([...command, ...words], { cwd, stdio: ["ignore", "ignore", "pipe"] });
      child.stderr!.on("data", (chunk) => (logs[at] += chunk));
    }
    await waitUntil(
      () => logs.every((log) => /formed a new cluster[\s\S]*"ready"/.test(log)),
      () => logs.join(""),
      200_000,
    );
    const url = { QUORATE_URL: `http://127.0.0.1:${ports[3]}` };
    expect(await start(["member", "list"], { env: url }).code).toBe(6);
    // The other two pages run these verbs in a container.
    const env = { ...url, QUORATE_TOKEN: readFileSync(join(made, "admin.token"), "utf8").trim() };
    for (const words of [
      ["member", "list"],
      ["level", "raise"],
      ["backup", join(made, "backup")],
    ]) {
      const { code, output } = start(words, { env });
      expect(await code, output.stderr).toBe(0);
    }
  },
);
