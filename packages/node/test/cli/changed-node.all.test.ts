// The command and an embedded replica in a Node.js that lacks a private interface. `packages/server` tests each single interface.
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { atEnd, freePorts, LOADER, temporaryDirectory } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { run } from "./run.ts";

/** Ends the process if it opens or dials a port. */
const FORBID_PORTS = `
  const { Server, Socket } = require("node:net");
  for (const [prototype, name] of [[Server.prototype, "listen"], [Socket.prototype, "connect"]]) {
    const original = prototype[name];
    prototype[name] = function (...words) {
      if (words.flat()[0]?.port !== undefined) process.exit(99);
      return original.apply(this, words);
    };
  }`;
const WITHOUT_PARSER = `
  const { getBuiltinModule } = process;
  process.getBuiltinModule = (name) => (name === "_http_common" ? undefined : getBuiltinModule(name));`;
const WITHOUT_SIGNALS = `
  const threads = require("node:worker_threads");
  threads.Worker = class extends threads.Worker {
    constructor(program, options) {
      super(program, { ...options, execArgv: [] });
    }
  };
  require("node:module").syncBuiltinESMExports();`;

async function runNode(preload: string, ...words: readonly string[]): Promise<{ code?: number; stderr: string }> {
  const path = join(temporaryDirectory("preload"), "preload.cjs");
  writeFileSync(path, preload);
  const running = promisify(execFile)(process.execPath, ["--require", path, ...words]);
  atEnd(() => void running.child.kill("SIGKILL"));
  return await running.catch((failure) => failure);
}

const bin = async (): Promise<string> => (await quorateCommand())[1]!;

async function startWords(): Promise<readonly string[]> {
  const directory = join(temporaryDirectory("changed-node"), "cluster");
  const [peers, redis, http] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  await run("init", "--members", `a=${peers}`, "--dir", directory);
  const config = join(directory, "a/quorate.yaml");
  return [await bin(), "start", "--config", config, "--redis-listen", redis!, "--http-listen", http!];
}

const refusal = (name: string) => ({
  code: EXIT.configuration,
  stderr: expect.stringMatching(new RegExp(`^quorate: Quorate relies on .*${name}.* use a tested release`, "m")),
});

it("a replica and a proxy end before they open a port, with an exit code that systemd does not retry", async () => {
  const proxy = [await bin(), "proxy", "redis://127.0.0.1:1", "--metrics", "127.0.0.1:2"];
  for (const words of [await startWords(), proxy])
    expect(await runNode(FORBID_PORTS + WITHOUT_PARSER, ...words)).toMatchObject(refusal("_http_common"));
  const unit = readFileSync(new URL("../../../../deploy/systemd/quorate.service", import.meta.url), "utf8");
  expect(/^RestartPreventExitStatus=(.*)$/m.exec(unit)![1]!.split(" ")).toContain(String(EXIT.configuration));
});

it("a replica does not start with a stack that is too small for scripts", async () => {
  expect(await runNode(FORBID_PORTS, "--stack-size=500", ...(await startWords()))).toMatchObject(refusal("stack"));
});

it("a replica does not start if its watchdog cannot listen for signals", async () => {
  expect(await runNode(WITHOUT_SIGNALS, ...(await startWords()))).toMatchObject(refusal("startListeningIfSignal"));
});

it("an embedded replica throws, and its program goes on", async () => {
  const program = `
    const { createLocalCluster } = await import("${new URL("../../src/index.ts", import.meta.url)}");
    await createLocalCluster().catch((error) => console.error(error.name, error.message));`;
  const flags = ["--conditions=@quorate/source", "--import", LOADER, "--input-type=module"];
  const { code, stderr } = await runNode(FORBID_PORTS + WITHOUT_PARSER, ...flags, "-e", program);
  expect(stderr).toMatch(/^ConfigurationError Quorate relies on .*_http_common/);
  expect(code).toBeUndefined();
});

it("a replica that runs from source without the loader refuses to start, and names the loader", async () => {
  const program = `
    const { createLocalCluster } = await import("${new URL("../../src/index.ts", import.meta.url)}");
    await createLocalCluster().catch((error) => console.error(error.name, error.message));`;
  const { stderr } = await runNode(FORBID_PORTS, "--conditions=@quorate/source", "--input-type=module", "-e", program);
  expect(stderr).toMatch(/^ConfigurationError the built-in modules do not count their work.*loader\.mjs/s);
});
