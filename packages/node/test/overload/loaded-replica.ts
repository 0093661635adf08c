// One member of a cluster from `quorate init --secure`, with all servers and a ledger. By default it has the heap of the Helm chart.
import { once } from "node:events";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { endProcess, freePorts, LOADER, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { ask, Dialer, HOST, head, MIB, PASSWORD, type Ports, times } from "./wire.ts";

const START_MS = 180_000;
const PROBE = ["--expose-gc", "--import", new URL("../soak/heap-probe.mjs", import.meta.url).href];

export interface LoadedReplica {
  readonly ports: Ports;
  cpuMs(): number;
  /** Returns the resident memory without mapped files, which the kernel can drop. Throws if any member has ended. */
  memoryMib(): number;
  /** Collects the garbage of the replica, and measures the rest. */
  keptMemory(): Promise<KeptMemory>;
}

export interface KeptMemory {
  /** The heap without compiled code, and the buffers. */
  readonly bytes: number;
  readonly bufferBytes: number;
  /** The memory that the gate counts. */
  readonly accountBytes: number;
  /** The number of open files, which includes the connections. */
  readonly files: number;
}

export interface RunningLoad {
  phase: "connecting" | "sending" | "served" | "refused" | "ended";
  stop(): Promise<void>;
}

export async function startLoadedReplica(members: number, keys: number, heapMib = 1024): Promise<LoadedReplica> {
  const cwd = temporaryDirectory("overload");
  const free = await freePorts(4 * members);
  const ports = times(members, (at): Ports => {
    const first = free[4 * at]!;
    return { peers: first, redis: first + 1, http: first + 2, etcd: first + 3 };
  });
  const quorate = (await quorateCommand()).toSpliced(1, 0, `--max-old-space-size=${heapMib}`);
  writeFileSync(join(cwd, "ledger.json"), JSON.stringify({ chainId: 4711 }));
  const list = ports.map(({ peers }, at) => `r${at}=${HOST}:${peers}`).join();
  const init = `init --members ${list} --dir cluster --secure --etcd --ledger ledger.json --heap-mib ${heapMib}`;
  await once(startProcess([...quorate, ...init.split(" ")], { cwd, stdio: ["ignore", "ignore", "inherit"] }), "exit");
  let log = "";
  const children = ports.map((own, at) => {
    const flags = Object.entries(own).flatMap(([name, port]) => [`--${name}-listen`, `${HOST}:${port}`]);
    const words = [...quorate.toSpliced(1, 0, ...PROBE), "start", "--config", `cluster/r${at}/quorate.yaml`, ...flags];
    const child = startProcess(words, { cwd, stdio: ["ignore", "ignore", "pipe", "ipc"] });
    child.stderr!.on("data", (text) => (log = (log + text).slice(-8000)));
    return child;
  });
  await fill(ports[0]!, readFileSync(join(cwd, "cluster/admin.token"), "utf8").trim(), keys);
  await awaitFlush(ports[0]!);
  // Node.js parses a source map when a stack trace first names its file, and keeps it. For the first errors of sockets, that takes
  // 14 MB, which belong to no client.
  children[0]!.send({ kind: "no-source-maps" });
  const read = (file: string): string => {
    if (children.some(({ exitCode, signalCode }) => (exitCode ?? signalCode) !== null))
      throw new Error(`a member has ended:\n${log}`);
    return readFileSync(`/proc/${children[0]!.pid}/${file}`, "latin1");
  };
  return {
    ports: ports[0]!,
    cpuMs() {
      const [user, system] = read("stat").split(") ")[1]!.split(" ").slice(11);
      return 10 * (Number(user) + Number(system));
    },
    memoryMib: () => Math.round(Number(/RssAnon:\s+(\d+)/.exec(read("status"))?.[1] ?? 0) / 1024),
    async keptMemory() {
      const child = children[0]!;
      // The replica may still work on the load.
      const before = await accountOf(ports[0]!);
      const files = readdirSync(`/proc/${child.pid}/fd`).length;
      const { bufferBytes, bytes, codeBytes } = await new Promise<KeptMemory & { codeBytes: number }>((resolve) => {
        const receive = (message: { kind: string }): unknown =>
          message.kind === "heap" ? resolve(message as never) : child.once("message", receive);
        child.once("message", receive).send({ kind: "heap" });
      });
      const accountBytes = Math.max(before, await accountOf(ports[0]!));
      return { bytes: bytes - codeBytes, bufferBytes, accountBytes, files };
    },
  };
}

/**
 * Waits until the data is on disk. The first flush of a long value allocates the arena for all later flushes, whose 16 MiB belong to
 * no client. So a measurement before the load must include it.
 */
async function awaitFlush(ports: Ports): Promise<void> {
  const applied = await metricOf(ports, "applied_slot");
  await waitUntil(async () => (await metricOf(ports, "flushed_slot")) >= applied, "a flush", START_MS);
}

const accountOf = (ports: Ports): Promise<number> => metricOf(ports, "client_memory_bytes");

async function metricOf(ports: Ports, name: string): Promise<number> {
  const dial = new Dialer(ports);
  let value = 0;
  await repeatFailed(async () => {
    const socket = await dial.tls("http");
    socket.write(head("GET /metrics", "app", "Connection: close"));
    const text = (await socket.toArray()).join("");
    value = Number(new RegExp(`^quorate_${name}\\S* (\\d+)$`, "m").exec(text)![1]);
  });
  dial.close();
  return value;
}

/** Creates the data and the users: `web` makes the loads, `app` is well-behaved, and `late` first signs in during a load. */
async function fill(ports: Ports, token: string, keys: number): Promise<void> {
  const dial = new Dialer(ports);
  const administer = (...words: readonly string[]): Promise<void> =>
    repeatFailed(async () => {
      dial.close();
      const admin = await dial.resp();
      await ask(admin, "AUTH", token);
      await ask(admin, ...words);
    });
  for (const user of ["app", "web", "late"])
    await administer("USER.SET", user, "PASSWORD", PASSWORD, "+@all", "-@dangerous", "+keys");
  await administer("MSET", "large", "x".repeat(MIB), "small", "x".repeat(100));
  for (let first = 0; first < keys; first += 5000)
    await administer("MSET", ...times(5000, (at) => [`key:${first + at}`, "1"]).flat());
  await repeatFailed(async () => await (await dial.grpc("web")).call("KV/Put", "large", "x".repeat(MIB)));
  await repeatFailed(() => dial.resp("app"));
  dial.close();
}

export async function repeatFailed(action: () => Promise<unknown>): Promise<void> {
  let failure: unknown;
  const succeeds = async (): Promise<boolean> => {
    try {
      await action();
      return true;
    } catch (error) {
      failure = error;
      return false;
    }
  };
  await waitUntil(succeeds, () => `the replica (${failure})`, START_MS);
}

export function startLoad(name: string, { ports }: LoadedReplica): RunningLoad {
  const program = join(import.meta.dirname, "load-process.ts");
  const child = startProcess([process.execPath, "--import", LOADER, program, name, JSON.stringify(ports)], {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  const load: RunningLoad = { phase: "connecting", stop: () => endProcess(child, "SIGKILL") };
  child.on("message", (phase: RunningLoad["phase"]) => (load.phase = phase)).on("exit", () => (load.phase = "ended"));
  return load;
}
