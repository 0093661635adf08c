// The metrics follow the naming rules of Prometheus, and have the right values.
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { countRefusals } from "@quorate/server";
import { atScale, temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { statusReport } from "../../test/status-report.ts";
import { newPeerCounters, newRefusalCounters, type TransportFacts } from "../transport/facts.ts";
import { createMetrics, type Metrics } from "./metrics.ts";

const hasPromtool = spawnSync("promtool", ["--version"]).status === 0;

const MEMBERS = ["a", "b", "c", "d", "e"];
const STATUS = statusReport({
  members: [
    {},
    { clockOffsetMs: -250, equivocations: 2, ownsSlots: false, forwardedBytes: 900 },
    { deadLinks: ["a"], detourBlocks: 7, up: false, silentMs: 1_500 },
  ],
  servers: [{ name: "redis", address: "127.0.0.1:7001", connections: 3 }],
});

const DIRECTORY = temporaryDirectory("metrics");
mkdirSync(join(DIRECTORY, "state-2"));
writeFileSync(join(DIRECTORY, "state-2", "data.mdb"), new Uint8Array(4_096));

function facts(): TransportFacts {
  const peers = [1, 2, 3, 4].map((peer) => ({
    ...newPeerCounters(),
    peer,
    name: MEMBERS[peer]!,
    role: "member" as const,
    up: true,
    bytesIn: 10 * peer,
    lanes: peer,
    laneFramesFirst: 11,
    laneBytesOut: 12,
    queuedBytes: { blocks: 5, bulk: 7 },
  }));
  return { peers, refused: newRefusalCounters(), handshakes: 0 };
}

function metrics() {
  const made = createMetrics();
  made.watch({
    status: () => STATUS,
    stats: () => ({
      derivedIndexes: { count: 1, bytes: 100 },
      keys: 7,
      caches: {
        keys: { bytes: 3, bytesMax: 24, hits: 5, misses: 2 },
        records: { bytes: 1, bytesMax: 8, hits: 0, misses: 0 },
      },
      databases: new Map(),
      data: { bytes: 500, bytesPeak: 500, bytesMax: 600, evicted: 8 },
      keyCounts: { hits: 9, misses: 10, expired: 11 },
      leases: 2,
      sessions: 3,
      scripts: 0,
      polls: { panels: 1, open: 4, ended: { expired: 5 } },
      tenants: [{ name: "shop", keys: 1, bytes: 66 }],
      suspended: 0,
      skips: { count: 0 },
      isUpgrading: false,
      isImporting: false,
      isOpenDespiteUsers: false,
      areMembersSelected: false,
      lastFlush: undefined,
      audit: {
        admin: { first: 1, last: 2 },
        keys: { first: 4, last: 9 },
        refused: { first: 1, last: 0 },
        flushes: { first: 1, last: 0 },
      },
    }),
    transport: facts,
    directory: DIRECTORY,
  });
  return made;
}

/**
 * Reports one event of each kind, such as a sync or a commit, to a new set of metrics. Returns the metrics in the text format of
 * Prometheus.
 */
async function scrapeWithEvents(): Promise<string> {
  const made = metrics();
  made.observer.iterated({ tookMs: 1 });
  made.observer.synced({ tookMs: 2 });
  made.observer.committed({ blocks: 3, commands: 9, tookMs: 1 });
  for (const kind of ["reply", "refused", "indeterminate"] as const) {
    made.observer.answered(kind, 4);
    made.observer.read(kind, 1);
  }
  countRefusals(made.instruments, "http")("host");
  return scrape(made);
}

const scrape = async ({ instruments }: Metrics): Promise<string> => (await instruments.scrape()).text;
const samples = (text: string) => text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
const value = (text: string, sample: string) =>
  Number(
    samples(text)
      .find((line) => line.startsWith(`${sample} `))
      ?.slice(sample.length + 1),
  );

describe("createMetrics", () => {
  it("names metrics by the rules of Prometheus: base units, and _total for counters only", async () => {
    const text = await scrapeWithEvents();
    const types = [...text.matchAll(/^# TYPE (\S+) (\S+)$/gm)].map(([, name = "", type = ""]) => ({ name, type }));
    expect(types.length).toBeGreaterThan(40);
    expect(new Set(types.map(({ name }) => name)).size).toBe(types.length);
    for (const { name, type } of types) {
      expect(name).toMatch(/^quorate_[a-z][a-z0-9_]*$/);
      expect(name).not.toMatch(
        /_(ms|millis\w*|micros\w*|minutes|kb|mb|kilobytes|megabytes|percent|count|sum|bucket)(_|$)/,
      );
      expect(name).not.toMatch(/gauge|counter|histogram|summary/);
      expect(name.endsWith("_total"), `${name} is a ${type}`).toBe(type === "counter");
      if (type === "histogram") expect(name).toMatch(/_(seconds|bytes)$/);
      const [, help = ""] = new RegExp(`^# HELP ${name} (.*)$`, "m").exec(text) ?? [];
      expect(help, name).toMatch(/^[A-Z0-9].*\.$/);
    }
  });

  it("reports the duration of a stall in seconds", async () => {
    const made = metrics();
    made.observer.stalled(31_000);
    expect(value(await scrape(made), "quorate_stalled_seconds")).toBe(31);
  });

  it("writes each series once, and with a type", async () => {
    const text = await scrapeWithEvents();
    const series = samples(text).map((line) => line.slice(0, line.lastIndexOf(" ")));
    expect(new Set(series).size).toBe(series.length);
    for (const one of series) {
      const name = one.replace(/\{.*/, "").replace(/_(bucket|sum|count)$/, "");
      expect(text).toMatch(new RegExp(`^# TYPE (${name}|${one.replace(/\{.*/, "")}) `, "m"));
    }
    expect(text).not.toMatch(/ (NaN|undefined)$/m);
  });

  it.runIf(atScale("all") && hasPromtool)("passes promtool check metrics", async () => {
    const { status, stdout, stderr } = spawnSync("promtool", ["check", "metrics"], {
      input: await scrapeWithEvents(),
      encoding: "utf8",
    });
    expect({ status, output: stdout + stderr }).toEqual({ status: 0, output: "" });
  });

  it.each(["member", "spare", "observer"] as const)("counts the voters only on a member: %s", async (role) => {
    const made = createMetrics();
    const status = () => ({ ...STATUS, role });
    made.watch({ stats: () => undefined, status, transport: () => undefined, directory: DIRECTORY });
    expect(value(await scrape(made), "quorate_voting_weight")).toBe(role === "member" ? STATUS.quorum.voting : 0);
  });

  it("reports both ends of a dead link between two other members", async () => {
    const made = createMetrics();
    const status = statusReport({ members: [{}, { deadLinks: ["c"] }, { deadLinks: ["b"] }] });
    made.watch({ stats: () => undefined, status: () => status, transport: () => undefined, directory: DIRECTORY });
    const text = await scrape(made);
    expect(["b", "c"].map((peer) => value(text, `quorate_peer_link_dead{peer="${peer}"}`))).toEqual([1, 1]);
  });

  it("reads the status once per scrape", async () => {
    const made = createMetrics();
    let reads = 0;
    let status = STATUS;
    made.watch({
      stats: () => undefined,
      status: () => {
        reads += 1;
        return status;
      },
      transport: () => undefined,
      directory: DIRECTORY,
    });
    const first = await scrape(made);
    expect(reads).toBe(1);
    expect(value(first, "quorate_server_ready")).toBe(1);
    expect(value(first, 'quorate_members{state="down"}')).toBe(1);
    expect(value(first, "quorate_largest_voting_weight")).toBe(1);
    expect(value(first, 'quorate_peer_silent_seconds{peer="c"}')).toBe(1.5);
    expect(value(first, 'quorate_peer_clock_offset_seconds{peer="b"}')).toBe(-0.25);
    expect(value(first, 'quorate_peer_equivocations_total{peer="b"}')).toBe(2);
    expect(value(first, 'quorate_peer_link_dead{peer="b"}')).toBe(0);
    expect(value(first, 'quorate_peer_link_dead{peer="c"}')).toBe(1);
    expect(value(first, 'quorate_peer_detour_blocks_total{peer="c"}')).toBe(7);
    expect(value(first, 'quorate_peer_forwarded_bytes_total{peer="b"}')).toBe(900);
    expect(value(first, 'quorate_peer_owns_slots{peer="b"}')).toBe(0);
    expect(value(first, 'quorate_client_connections{server="redis"}')).toBe(3);
    expect(value(first, "quorate_store_bytes")).toBe(4_096);
    expect(value(first, "quorate_disk_free_bytes")).toBeGreaterThan(0);
    expect(first).not.toContain('quorate_peer_up{peer="a"}');
    status = statusReport({ mode: "recovering", ready: false });
    const second = await scrape(made);
    expect(value(second, "quorate_server_ready")).toBe(0);
    expect(value(second, 'quorate_mode{mode="normal"}')).toBe(0);
    expect(value(second, 'quorate_mode{mode="recovering"}')).toBe(1);
    expect(second).not.toContain("quorate_client_connections{");
  });

  it("reports the size of the data, its limit, and what happens to keys", async () => {
    const text = await scrape(metrics());
    const names = "data_bytes data_limit_bytes keys_evicted_total key_hits_total key_misses_total keys_expired_total";
    expect(names.split(" ").map((name) => value(text, `quorate_${name}`))).toEqual([500, 600, 8, 9, 10, 11]);
  });

  it("counts events, and reports the totals of the transport", async () => {
    const made = metrics();
    for (let times = 0; times < 3; times++) made.observer.answered("reply", 2);
    made.observer.answered("indeterminate", 1);
    for (let times = 0; times < 2; times++) {
      const text = await scrape(made);
      expect(value(text, 'quorate_proposals_total{outcome="committed"}')).toBe(3);
      expect(value(text, 'quorate_proposals_total{outcome="rejected"}')).toBe(0);
      expect(value(text, "quorate_propose_to_commit_seconds_count")).toBe(3);
      expect(value(text, "quorate_propose_to_commit_seconds_sum")).toBeCloseTo(0.006);
      expect(value(text, 'quorate_peer_bytes_total{peer="d",direction="in"}')).toBe(30);
      expect(value(text, 'quorate_peer_queued_bytes{peer="d",channel="bulk"}')).toBe(7);
      expect(value(text, 'quorate_peer_lanes{peer="d"}')).toBe(3);
      expect(value(text, 'quorate_peer_lane_frames_total{peer="d"}')).toBe(11);
      expect(value(text, 'quorate_peer_lane_bytes_total{peer="d",direction="out"}')).toBe(12);
    }
  });

  it("limits the number of label values that clients can cause", async () => {
    const made = metrics();
    const commands = made.instruments.counter("commands_total", "Commands.", ["cmd"], 100);
    for (let index = 0; index < 500; index++) {
      commands.inc({ cmd: `c${index}` }, 2);
      // Each server asks for the same counter.
      countRefusals(made.instruments, "http")(`reason${index}`);
    }
    commands.inc({ cmd: "c0" }, 7);
    const text = await scrape(made);
    expect(value(text, 'quorate_commands_total{cmd="other"}')).toBe(800);
    expect(value(text, 'quorate_commands_total{cmd="c0"}')).toBe(9);
    expect(text.match(/^quorate_requests_refused_total\{/gm)).toHaveLength(65);
  });
});

it("a member and its successor of the same name have one series, that of the current member", async () => {
  const made = createMetrics();
  const [first, second] = facts().peers;
  const peers = [
    { ...first!, role: "leaving" as const },
    { ...second!, name: "b" },
  ];
  made.watch({ status: () => STATUS, stats: () => undefined, transport: () => ({ ...facts(), peers }) });
  made.stop();
  const series = samples(await scrape(made)).filter((line) => /peer_bytes_total.*"in"/.test(line));
  expect(series).toEqual([expect.stringMatching(/peer="b".* 20$/)]);
});
