import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { heapBytesFor } from "@quorate/core";
import { temporaryDirectory } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { afterEach, describe, expect, it, onTestFinished } from "vitest";
import { type Run, run, start } from "./run.ts";

/** Creates a cluster of one member. */
async function initialize(...flags: readonly string[]): Promise<{ readonly dir: string; readonly config: string }> {
  const dir = temporaryDirectory("start");
  expect((await run("init", "--members", "a=127.0.0.1:1", "--dir", dir, ...flags)).code).toBe(0);
  return { dir, config: join(dir, "a", "quorate.yaml") };
}

const FREE_PORTS = ["--peers-listen", "127.0.0.1:0", "--redis-listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0"];

const running: Run[] = [];
function begin(config: string, ...more: readonly string[]): Run {
  const one = start(["start", "--config", config, ...FREE_PORTS, ...more]);
  running.push(one);
  return one;
}

/** Runs `quorate start` in a process of its own, until that process ends. */
async function runProcess(nodeFlags: readonly string[], flags: readonly string[]) {
  const [program = "", ...words] = await quorateCommand();
  const child = spawn(program, [...nodeFlags, ...words, "start", ...flags]);
  onTestFinished(() => void child.kill("SIGKILL"));
  let stderr = "";
  child.stderr.on("data", (text) => (stderr += text));
  const [code] = await once(child, "close");
  return { code, stderr };
}

afterEach(async () => {
  for (const one of running.splice(0)) {
    one.signal("SIGTERM");
    await one.code;
  }
});

const lines = ({ output }: Run) =>
  output.stderr
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Record<string, unknown>);

describe("start", () => {
  it("logs JSON lines to standard error and tells its parent when it is open and ready", async () => {
    const { config } = await initialize();
    const one = begin(config);
    await one.sent("ready");
    expect(lines(one)).toEqual([
      expect.objectContaining({ level: "info", member: "a", redis: expect.any(String), http: expect.any(String) }),
      expect.objectContaining({ level: "info", member: "a", commit: expect.any(Number) }),
    ]);
    expect(one.output.stdout).toBe("");
    expect(one.messages).toEqual([{ kind: "open" }, { kind: "ready" }]);
  });

  it("logs the duration of each step, by the clock and in CPU time", async () => {
    const one = begin((await initialize()).config);
    await one.sent("ready");
    const steps = [["program", "servers", "log", "state", "verify", "records", "replay"], ["catchUp"]];
    const expected = steps.map((names) => Object.fromEntries(names.map((name) => [name, expect.any(Number)])));
    expect(lines(one).map(({ ms }) => ms)).toEqual(expected);
    expect(lines(one).map(({ cpuMs }) => cpuMs)).toEqual(expected);
  });

  it.each(["SIGTERM", "SIGINT", "orphaned"] as const)("exits 0 after %s and can be started again", async (event) => {
    const { config } = await initialize();
    const one = begin(config);
    await one.sent("ready");
    one.signal(event);
    expect(await one.code).toBe(0);
    const again = begin(config);
    await again.sent("ready");
  });

  it("stops as soon as it is open if the signal came before", async () => {
    const { config } = await initialize();
    const one = begin(config);
    one.signal("SIGTERM");
    await one.sent("open");
    one.signal("SIGTERM");
    expect(await one.code).toBe(0);
  });

  it("exits at once after a second SIGINT", async () => {
    const { config } = await initialize();
    const one = begin(config);
    await one.sent("ready");
    one.signal("SIGINT");
    one.signal("SIGINT");
    expect(one.exits).toEqual([130]);
  });

  it("reloads log.level after SIGHUP, and changes nothing if the file is invalid", async () => {
    const { config } = await initialize();
    const one = begin(config);
    await one.sent("ready");
    appendFileSync(config, "log: { level: error }\n");
    one.signal("SIGHUP");
    await expect.poll(() => lines(one).length).toBe(2);
    writeFileSync(config, "nonsense: [");
    one.signal("SIGHUP");
    await expect.poll(() => lines(one).at(-1)).toMatchObject({ level: "error", error: expect.any(String) });
  });

  it("exits 9 if another process uses the data directory", async () => {
    const { config } = await initialize();
    const one = begin(config);
    await one.sent("ready");
    const second = begin(config);
    expect(await second.code).toBe(9);
    expect(second.output.stderr).toMatch(/^quorate: .*data is in use by another process/m);
    one.signal("SIGTERM");
    expect(await one.code).toBe(0);
  });

  it.each(["an initialized", "no"])("exits 1 if its peer port is in use, with %s data directory", async (data) => {
    const { dir, config } = await initialize();
    if (data === "no") rmSync(join(dir, "a", "data"), { recursive: true });
    const taken = createServer();
    await new Promise<void>((resolve) => taken.listen(0, "127.0.0.1", resolve));
    onTestFinished(() => void taken.close());
    const { port } = taken.address() as AddressInfo;
    // A process, because a handle that is left open would keep it alive.
    const { code, stderr } = await runProcess([], ["--config", config, ...FREE_PORTS.with(1, `127.0.0.1:${port}`)]);
    expect(code).toBe(1);
    expect(stderr).toContain("EADDRINUSE");
  });

  it("exits 7 if the heap is too small for the limits, and names the option of Node.js", async () => {
    const { config } = await initialize("--value-mib", "32", "--heap-mib", "1280");
    const limits = { valueBytesMax: 32 * 2 ** 20, allocatedBytesPerCommand: 192 * 2 ** 20 };
    const { code, stderr } = await runProcess(["--max-old-space-size=256"], ["--config", config, ...FREE_PORTS]);
    expect(code).toBe(7);
    expect(stderr).toContain(`--max-old-space-size=${heapBytesFor(limits) / 2 ** 20}`);
  });

  it("exits 8 if the log is corrupt, and recovers with --rebuild", async () => {
    const { dir, config } = await initialize();
    const one = begin(config);
    await one.sent("ready");
    one.signal("SIGTERM");
    await one.code;
    const log = join(dir, "a", "data", "log-1");
    const segment = join(log, readdirSync(log).sort()[0]!);
    const bytes = readFileSync(segment);
    bytes.fill(0xff, 0, 64);
    writeFileSync(segment, bytes);
    const broken = begin(config);
    expect(await broken.code).toBe(8);
    expect(broken.output.stderr).toContain("quorate: ");
    const rebuilt = begin(config, "--rebuild");
    await rebuilt.sent("open");
    // A single member cannot recover, but it must not start a second history either.
    expect(rebuilt.messages).toEqual([{ kind: "open" }]);
  });

  it("exits 7 with every problem of the configuration and leaves the data unchanged", async () => {
    const { dir, config } = await initialize();
    const before = readdirSync(join(dir, "a", "data"));
    writeFileSync(config, "membr: a\ndurability: fsnc\n");
    const { code, stderr } = await run("start", "--config", config);
    expect(code).toBe(7);
    expect(stderr).toContain("did you mean member?");
    expect(stderr).toContain("did you mean fsync?");
    expect(readdirSync(join(dir, "a", "data"))).toEqual(before);
  });

  it("exits 7 if a server would be reachable from other machines without TLS and users", async () => {
    const { config } = await initialize();
    const { code, stderr } = await run("start", "--config", config, "--redis-listen", "0.0.0.0:0");
    expect(code).toBe(7);
    expect(stderr).toContain("insecure");
  });

  it("exits 7 if the data directory belongs to another cluster", async () => {
    const { config } = await initialize();
    const other = await initialize();
    const { code, stderr } = await run(
      "start",
      "--config",
      config,
      ...FREE_PORTS,
      "--data",
      join(other.dir, "a", "data"),
    );
    expect(code).toBe(7);
    expect(stderr).toMatch(/belongs to cluster/);
  });
});

describe("start --show-config", () => {
  it("prints every setting with its source", async () => {
    const { config } = await initialize();
    const { code, output } = start(["start", "--config", config, "--log-level", "debug", "--show-config", "--json"], {
      env: { QUORATE_DURABILITY: "os" },
    });
    expect(await code).toBe(0);
    const { settings } = JSON.parse(output.stdout) as { settings: { key: string; value: unknown; origin: string }[] };
    const of = (key: string) => settings.find((setting) => setting.key === key);
    expect(of("log.level")).toEqual({ key: "log.level", value: "debug", origin: "--log-level" });
    expect(of("durability")).toEqual({ key: "durability", value: "os", origin: "QUORATE_DURABILITY" });
    expect(of("member")?.origin).toMatch(/quorate\.yaml:\d+$/);
  });

  it("does not print the private key", async () => {
    const { dir, config } = await initialize();
    const { stdout } = await run("start", "--config", config, "--show-config");
    const [, body = "?"] = readFileSync(join(dir, "a", "key.pem"), "utf8").split("\n");
    expect(stdout).not.toContain(body);
  });
});

describe("start --schema", () => {
  it("prints a JSON Schema", async () => {
    const { stdout } = await run("start", "--schema");
    expect(JSON.parse(stdout)).toMatchObject({ type: "object", additionalProperties: false });
  });
});
