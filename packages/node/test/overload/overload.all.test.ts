// The loads of loads.ts on real replicas. The size `long` runs all of them, and prints its figures:
//
//   TEST_SCALE=long npm test -- test/overload/ -t NAME
import { atEnd, pause, scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { type KeptMemory, type LoadedReplica, repeatFailed, startLoad, startLoadedReplica } from "./loaded-replica.ts";
import { LOADS } from "./loads.ts";
import { connectLike, observe, visit } from "./well-behaved.ts";
import { Dialer, KIB, MIB } from "./wire.ts";

/** The memory limit of the Helm chart. */
const MEMORY_MIB = 2048;
const WAIT_MS = 1000;
const CONNECT_MS = 3000;
/** Connections are accepted in their order, so a new client waits for the handshakes of this load. */
const DELAYS_HANDSHAKES = "resp/accident/reconnects";
const MEMBERS = scaled({ small: 1, all: 1, long: 3 });
const NAMES = Object.keys(LOADS);
const FILL_HEAP = NAMES.filter((name) => /\/((logged|transaction)-replies|waiting-keys)$/.test(name));
const SAMPLE = {
  singly: { names: ["resp/accident/write-then-read", "resp/user/mixed-replies"], keys: 0 },
  together: {
    names: ["resp/user/large-replies", "http/user/large-replies", "grpc/stranger/streams"],
    keys: 0,
    ms: 0,
    cpuFactor: 1,
  },
  measuresWaits: false,
};
const FULL = {
  singly: { names: NAMES, keys: 20_000 },
  together: { names: NAMES, keys: 1_000_000, ms: 600_000, cpuFactor: 3 },
  measuresWaits: true,
};
const { measuresWaits, singly, together } = scaled({ small: SAMPLE, all: SAMPLE, long: FULL });

/** The memory of an idle connection, which the limits on connections bound instead of the account. */
const CONNECTION = { bytes: 24 * KIB, bufferBytes: 2 * KIB };
/** The caches and the recent blocks of a replica also grow. */
const OTHERS = { bytes: 12 * MIB, bufferBytes: 4 * MIB };

/** Checks that the memory which a load keeps alive is at most twice what the gate counts. */
function expectCounted(name: string, before: KeptMemory, after: KeptMemory): void {
  const connections = Math.max(0, after.files - before.files);
  const { storedBytes = 0 } = LOADS[name]!();
  for (const part of ["bytes", "bufferBytes"] as const)
    expect
      .soft(after[part] - before[part], `${part} after ${name}, with an account of ${after.accountBytes}`)
      .toBeLessThan(2 * after.accountBytes + connections * CONNECTION[part] + OTHERS[part] + storedBytes);
}

/**
 * Runs a load until the replica has become idle, or has used the load's CPU time. Returns the replica's highest memory. `atPeak` runs
 * before the connections of the load close.
 */
async function runLoad(name: string, replica: LoadedReplica, { isAlone = true, atPeak = async () => {} } = {}) {
  const { cpuSeconds = 3, mustFinish = false } = LOADS[name]!();
  const load = startLoad(name, replica);
  const cpuMs: number[] = [];
  // Three loads at once share the replica's time.
  const cpuMsMax = 1000 * cpuSeconds * (isAlone ? 1 : together.cpuFactor);
  let mib = 0;
  while (load.phase !== "ended") {
    await pause(100);
    mib = Math.max(mib, replica.memoryMib());
    expect(mib, name).toBeLessThan(MEMORY_MIB);
    if (load.phase === "connecting" || (isAlone && mustFinish && load.phase === "sending")) continue;
    const now = replica.cpuMs();
    cpuMs.push(now);
    const isIdle = load.phase !== "sending" && now - (cpuMs.at(-20) ?? -Infinity) < 200;
    if (isIdle || now - cpuMs[0]! > cpuMsMax) break;
  }
  if (isAlone) expect(mustFinish ? ["served"] : ["sending", "served", "refused"]).toContain(load.phase);
  await atPeak();
  await load.stop();
  return mib;
}

async function observeConnected(name: string, replica: LoadedReplica) {
  const dial = new Dialer(replica.ports);
  atEnd(() => dial.close());
  const run = await connectLike(name, dial);
  await run("write");
  return observe(replica, 100, (round) => run(round % 2 === 0 ? "write" : "read"));
}

// The figures come from /proc, and only Linux has several loopback addresses by default.
describe.runIf(process.platform === "linux")("a replica", () => {
  it.each(singly.names)("serves another user during %s", async (name) => {
    const replica = await startLoadedReplica(MEMBERS, singly.keys);
    const before = await replica.keptMemory();
    const stopConnected = await observeConnected(name, replica);
    const lateAt = name.endsWith("sign-ins") ? replica.cpuMs() + 2500 : Infinity;
    const stopNew = observe(replica, 400, () => visit(name, replica, replica.cpuMs() > lateAt ? "late" : "app"));
    const atPeak = async (): Promise<void> => expectCounted(name, before, await replica.keptMemory());
    const mib = await runLoad(name, replica, { atPeak });
    const [connected, fresh] = await Promise.all([stopConnected(), stopNew()]);
    expect([...connected.errors, ...fresh.errors]).toEqual([]);
    // Beside other tests, this process may get no CPU while the replica runs.
    if (!measuresWaits) return;
    process.stdout.write(`${name}: ${mib} MiB, wait ${connected.waitMs} ms, connect ${fresh.waitMs} ms\n`);
    expect(connected.waitMs).toBeLessThan(WAIT_MS);
    if (name !== DELAYS_HANDSHAKES) expect(fresh.waitMs).toBeLessThan(CONNECT_MS);
  });

  it("counts the memory that the short remains of requests keep alive", async () => {
    const replica = await startLoadedReplica(1, 0);
    const before = await replica.keptMemory();
    const atPeak = (name: string) => async (): Promise<void> => expectCounted(name, before, await replica.keptMemory());
    for (const name of NAMES.filter((each) => each.includes("/remains-")))
      await runLoad(name, replica, { atPeak: atPeak(name) });
  });

  it.each(FILL_HEAP)("survives %s with the smallest heap", async (name) => {
    const replica = await startLoadedReplica(MEMBERS, 0, 512);
    await runLoad(name, replica);
    await repeatFailed(() => visit(name, replica));
    expect(replica.memoryMib()).toBeLessThan(1024);
  });

  it("survives loads on all ports at once", { timeout: 3_600_000 }, async () => {
    const replica = await startLoadedReplica(MEMBERS, together.keys);
    const endsAt = performance.now() + together.ms;
    const stop = await observeConnected("resp", replica);
    let mib = 0;
    let loads = 0;
    const loadPort = async (pattern: RegExp): Promise<void> => {
      const own = together.names.filter((name) => pattern.test(name));
      for (let at = 0; at < own.length || performance.now() < endsAt; at++, loads++)
        mib = Math.max(await runLoad(own[at % own.length]!, replica, { isAlone: false }), mib);
    };
    await Promise.all([/^resp/, /^(http|ws|rpc)/, /^grpc/, /^(peer|tls)/].map(loadPort));
    const { errors, rounds, waitMs } = await stop();
    const failed = `${errors.length} of ${rounds} commands failed ${[...new Set(errors)].join()}`;
    if (measuresWaits) process.stdout.write(`all ports: ${loads} loads, ${mib} MiB, wait ${waitMs} ms, ${failed}\n`);
    expect(errors.join()).not.toContain("the connection has closed");
    for (const protocol of ["resp", "http", "ws", "grpc"]) await repeatFailed(() => visit(protocol, replica));
  });
});
