// The numbers of subscribers during faults. Each simulated process runs the doubts of a real replica and the reports of a real server,
// while clients subscribe and unsubscribe.
// The numbers in the newest state must include each confirmed subscriber, and none that has been gone for too long.
import { encodeCommand, type MemberNumber, type Millis } from "@quorate/core";
import type { Machine, Reply } from "@quorate/machine";
import { type ReportPorts, ShareDoubts, SubscriberReports } from "@quorate/redis/subscriber-reports";
import type { Fault, TimedFault } from "../../fault/fault.ts";
import { listOf, wordsOf } from "../../machine/words.ts";
import type { Rng } from "../../rng.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import type { Replica } from "../../world/replica.ts";
import { defineScenario, type Scenario } from "../scenario.ts";
import { expectNote, expectThat } from "./expect.ts";

const CHANNELS = ["a", "b", "c", "d", "e", "f"];
const SAMPLE_MS = 25;
/** The promises of docs/reference/redis.md: how long a confirmation waits, and how long a failed replica's subscribers count. */
const PATIENCE_MS = 1000;
const FAILED_MS_MAX = 8000;
/** The time for which they must still count, so that a proxy can move them. */
const SWITCH_MS = 1500;
/** The delay of commits or replies at which a replica counts as without a quorum, and the time that it then gets to report again. */
const LAG_MS = 1000;
const REPAIR_MS = 3000;
const NEVER = Number.POSITIVE_INFINITY;

/** One subscription. It must count from `countsAt` until it ends, and must not count from `goneAt` on. */
interface Subscription {
  readonly channel: string;
  countsAt: Millis;
  hasEnded: boolean;
  goneAt: Millis;
}

function query({ machine }: Replica, words: readonly string[]): Reply | undefined {
  const answer = machine.query(wordsOf(words), 0);
  return "reply" in answer ? answer.reply : undefined;
}

/** One process of a replica. It has no `reports` if it runs no Redis server. */
class Server {
  readonly replica: Replica;
  readonly reports: SubscriberReports | undefined;
  readonly subscriptions: Subscription[] = [];
  failedAt: Millis = NEVER;
  /** The last time at which the replica was seen without a quorum. */
  troubleAt: Millis = -NEVER;
  readonly #run: ScenarioRun;
  readonly #machine: Machine;
  readonly #unanswered = new Set<{ readonly since: Millis }>();
  /** The commit that the replica must reach next, and the time at which it was the newest. */
  #target = { index: 0, since: NEVER };

  constructor(run: ScenarioRun, replica: Replica, rng: Rng, askSeries: ReportPorts["askSeries"], isServing: boolean) {
    this.#run = run;
    this.replica = replica;
    this.#machine = replica.machine;
    const { self } = replica;
    const observer = () => replica.machine.membership.observers.find(({ number }) => number === self)?.name ?? "";
    const ports: ReportPorts = {
      self: () => ({ number: self, isMember: replica.runtime?.role === "member", observer: observer() }),
      submit: (words, answer) => this.#submit(words, answer, rng),
      query: (words) => query(replica, words),
      askSeries: (member, answer) =>
        member === self
          ? answer(this.reports?.series)
          : askSeries(member, (series) => this.#after(0, () => answer(series))),
      newSeries: () => rng.integer(2 ** 30).toString(36),
      now: () => run.now,
      after: (delay, action) => this.#after(delay, action),
    };
    this.reports = isServing ? new SubscriberReports(ports) : undefined;
    for (const part of [this.reports, new ShareDoubts(ports)]) {
      const repeat = (): void => {
        part?.check();
        this.#after(1000, repeat);
      };
      this.#after(rng.integer(1000), repeat);
    }
  }

  get isRunning(): boolean {
    return this.replica.isUp && this.replica.machine === this.#machine && this.failedAt === NEVER;
  }

  get isLagging(): boolean {
    return this.replica.isPaused || this.#run.now - this.#target.since > LAG_MS;
  }

  sample(): void {
    const { nemesis, now, recorder } = this.#run;
    if (!this.isRunning || nemesis.isGone(this.replica.self)) this.failedAt = Math.min(this.failedAt, now);
    if (this.failedAt <= now) return;
    if (this.replica.index >= this.#target.index) this.#target = { index: recorder.highest, since: now };
    const [oldest] = this.#unanswered;
    if (this.isLagging || now - (oldest?.since ?? now) > LAG_MS) this.troubleAt = now;
  }

  subscribe(channel: string): void {
    const subscription = { channel, countsAt: NEVER, hasEnded: false, goneAt: NEVER };
    this.subscriptions.push(subscription);
    this.#change(channel, 1, (at) => (subscription.countsAt = at));
  }

  unsubscribe(subscription: Subscription): void {
    subscription.hasEnded = true;
    this.#change(subscription.channel, -1, (at) => (subscription.goneAt = at));
  }

  /** Calls `confirm` with the time from which the state must have the change. */
  #change(channel: string, more: 1 | -1, confirm: (at: Millis) => void): void {
    const since = this.#run.now;
    const done = (): void => {
      const { now } = this.#run;
      if (now - since >= PATIENCE_MS) this.troubleAt = now;
      confirm(now);
    };
    // The users share the channels, so a name can wait in several queues.
    const user = `user ${this.subscriptions.length % 3}`;
    this.reports!.count(user, "channel", channel, more);
    if (this.reports!.whenCounted(user, 0, done) === undefined) done();
  }

  /** Some commands are refused, and some replies are lost, although the replica has a quorum. */
  #submit(words: readonly string[], answer: (reply: Reply | undefined) => void, rng: Rng): void {
    if (rng.chance(0.05)) {
      this.#after(1, () => answer(undefined));
      return;
    }
    const command = { words: wordsOf(words), notAfter: Number.MAX_SAFE_INTEGER, user: "" };
    const request = { since: this.#run.now };
    this.#unanswered.add(request);
    this.replica.submit(encodeCommand({ ...command, session: undefined, clientSignature: undefined }), (result) => {
      this.#unanswered.delete(request);
      if (result.kind !== "reply" && this.isRunning) this.troubleAt = this.#run.now;
      this.#after(0, () => answer(result.kind === "reply" && !rng.chance(0.05) ? result.reply : undefined));
    });
  }

  #after(delay: Millis, action: () => void): void {
    this.#run.after(delay, () => {
      if (!this.isRunning) return;
      if (this.replica.isPaused) this.#after(SAMPLE_MS, action);
      else action();
    });
  }
}

interface Layout {
  /** The clients change nothing after this time. */
  readonly quietAt?: Millis;
  /** Whether a process of this replica that starts now runs a Redis server. */
  readonly hasServer?: (member: MemberNumber) => boolean;
}

/** Starts the servers, their clients and the checks. Returns the growing list of the servers. */
function startSubscribers(run: ScenarioRun, { quietAt = NEVER, hasServer = () => true }: Layout = {}): Server[] {
  const rng = run.world.rng.fork("subscribers");
  const servers: Server[] = [];
  const serverOf = (member: MemberNumber) => servers.find((each) => each.isRunning && each.replica.self === member);
  /** The last time at which no replica could have doubted a failed one. */
  let outageAt = -NEVER;

  function askSeries(member: MemberNumber, answer: (series: unknown) => void): void {
    const server = serverOf(member);
    // A single link can fail, so that a replica with a quorum is doubted.
    const isHeard = server?.isLagging === false && (run.now > quietAt || !rng.chance(0.1));
    run.after(isHeard ? 20 : 1000, () => answer(isHeard ? server.reports?.series : undefined));
  }

  function checkNumbers(): void {
    const { now, recorder } = run;
    const newest = run.replicas.find(
      ({ index, isUp, machine }) => isUp && index === recorder.highest && !machine.isApplying,
    );
    const reply = newest && query(newest, ["PUBSUB", "NUMSUB", ...CHANNELS]);
    if (reply === undefined) return;
    for (const [at, channel] of CHANNELS.entries()) {
      let least = 0;
      let most = 0;
      for (const { failedAt, subscriptions, troubleAt } of servers) {
        if (now > Math.max(failedAt, outageAt) + FAILED_MS_MAX) continue;
        const isCurrent = Math.min(now, failedAt) > troubleAt + REPAIR_MS;
        for (const { countsAt, goneAt, hasEnded } of subscriptions.filter((each) => each.channel === channel)) {
          if (isCurrent && !hasEnded && countsAt <= now && now < failedAt + SWITCH_MS) least++;
          if (goneAt > now || (!isCurrent && goneAt > troubleAt - FAILED_MS_MAX)) most++;
        }
      }
      const count = Number(listOf(reply)[2 * at + 1]);
      if (count < least) recorder.violations.add(`subscribers: too few are counted for the channel ${channel}`);
      if (count > most) recorder.violations.add(`subscribers: too many are counted for the channel ${channel}`);
      if (least > 0 && least === most) run.note("exact numbers", 1 + (run.notes.get("exact numbers") ?? 0));
    }
  }

  function act(): void {
    const server = serverOf(rng.pick(run.replicas).self);
    if (server?.reports === undefined || server.replica.isPaused) return;
    const open = server.subscriptions.filter(({ hasEnded }) => !hasEnded);
    if (rng.integer(12) < open.length) server.unsubscribe(rng.pick(open));
    else server.subscribe(rng.pick(CHANNELS));
  }

  function sample(): void {
    for (const server of servers) server.sample();
    for (const replica of run.remaining()) {
      const isServing = replica.runtime?.role === "member" || replica.runtime?.role === "observer";
      if (isServing && serverOf(replica.self) === undefined)
        servers.push(new Server(run, replica, rng, askSeries, hasServer(replica.self)));
    }
    if (!servers.some((each) => each.isRunning && each.troubleAt < run.now)) outageAt = run.now;
    checkNumbers();
    if (run.open && run.now < quietAt && rng.chance(0.25)) act();
    run.after(SAMPLE_MS, sample);
  }
  sample();
  return servers;
}

const at = (ms: Millis, fault: Fault): TimedFault => ({ at: ms, fault });
const NO_CLIENTS = { ...DEFAULT_WORKLOAD, clients: 0 };

const withFaults = (parts: Pick<Scenario, "name" | "about" | "faults"> & Partial<Scenario>): Scenario =>
  defineScenario({
    workload: NO_CLIENTS,
    delays: { kind: "even", from: 2, to: 20 },
    chaosMs: [40_000, 40_000],
    script: (run) => startSubscribers(run),
    ...parts,
    check: (run) => [...expectNote(run, "exact numbers", { least: 500 }), ...(parts.check?.(run) ?? [])],
  });

export const subscribersInCrashes: Scenario = withFaults({
  name: "subscribers-in-crashes",
  about:
    "the numbers of subscribers stay true while replicas crash, restart, freeze and are cut off, and after an outage",
  faults: [
    at(2000, { verb: "crash", member: 0, power: true }),
    at(12_000, { verb: "restart", member: 0 }),
    at(13_000, { verb: "reboot", member: 1 }),
    at(16_000, { verb: "pause", member: 2 }),
    at(23_000, { verb: "resume", member: 2 }),
    at(28_000, { verb: "partition", groups: [[0], [1, 2]] }),
    at(35_000, { verb: "heal" }),
    at(40_000, { verb: "partition", groups: [[0], [1], [2]] }),
    at(46_000, { verb: "heal" }),
    at(51_000, { verb: "blackout", restartMs: 3000 }),
  ],
  chaosMs: [65_000, 65_000],
});

const subscribersInSnapshots = withFaults({
  name: "subscribers-in-snapshots",
  about: "the numbers of subscribers stay true while replicas catch up from snapshots, with and without a restart",
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
  tuning: { retainedBytesMax: 20_000 },
  faults: [
    at(2000, { verb: "wipe", member: 0, restartMs: 1000 }),
    at(13_000, { verb: "partition", groups: [[1], [0, 2]] }),
    at(22_000, { verb: "heal" }),
    at(28_000, { verb: "corrupt", member: 2, restartMs: 100 }),
  ],
  check: ({ recorder }) => expectThat(recorder.restores >= 2, "no-progress", "too few snapshots were restored"),
});

const subscribersInChanges = withFaults({
  name: "subscribers-in-changes",
  about: "the numbers of subscribers stay true while members are replaced, and observers come, restart and go",
  spares: 4,
  faults: [
    at(0, { verb: "change", change: "observe", member: 0 }),
    at(3000, { verb: "change", change: "replace", member: 0 }),
    at(13_000, { verb: "reboot", member: 3 }),
    at(15_000, { verb: "change", change: "replace", member: 1 }),
    at(26_000, { verb: "change", change: "unobserve", member: 3 }),
  ],
});

export const subscribersAtOneMember: Scenario = withFaults({
  name: "subscribers-at-one-member",
  about: "the numbers of subscribers stay true if the only member with a Redis server crashes, or restarts without it",
  faults: [
    at(4000, { verb: "crash", member: 0, power: true }),
    at(15_000, { verb: "restart", member: 0 }),
    at(24_000, { verb: "reboot", member: 0 }),
  ],
  script: (run) => startSubscribers(run, { hasServer: (member) => member === 0 && run.now < 24_000 }),
});

const subscribersInSlowCluster = defineScenario({
  name: "subscribers-in-slow-cluster",
  about: "the numbers of subscribers become true although each report is repeated before its reply arrives",
  workload: NO_CLIENTS,
  window: 16,
  delays: { kind: "constant", ms: 1050 },
  noticeMs: [10_000, 10_000],
  chaosMs: [41_000, 41_000],
  script(run) {
    const servers = startSubscribers(run, { quietAt: 10_000 });
    run.after(40_000, () => {
      const open = servers.flatMap(({ subscriptions }) => subscriptions.filter(({ hasEnded }) => !hasEnded));
      const counts = listOf(query(run.replicas[0]!, ["PUBSUB", "NUMSUB", ...CHANNELS])!);
      const isWrong = (name: string, at: number): boolean =>
        Number(counts[2 * at + 1]) !== open.filter(({ channel }) => channel === name).length;
      run.note("subscriptions", open.length);
      run.note("wrong numbers", CHANNELS.filter(isWrong).length);
    });
  },
  check: (run) => [
    ...expectNote(run, "subscriptions", { least: 10 }),
    ...expectNote(run, "wrong numbers", { most: 0 }),
  ],
});

const idle = (name: string, about: string, layout: Layout = {}): Scenario =>
  defineScenario({
    name,
    about,
    workload: NO_CLIENTS,
    chaosMs: [30_000, 30_000],
    script(run) {
      startSubscribers(run, { ...layout, quietAt: 3000 });
      run.after(8000, () => {
        const { highest } = run.recorder;
        run.after(20_000, () => run.note("commits", run.recorder.highest - highest));
      });
    },
    check: (run) => [...expectNote(run, "commits", { most: 0 }), ...expectNote(run, "exact numbers", { least: 1000 })],
  });

export const SUBSCRIBERS: readonly Scenario[] = [
  subscribersInCrashes,
  subscribersInSnapshots,
  subscribersInChanges,
  subscribersAtOneMember,
  subscribersInSlowCluster,
  idle("idle-subscribers", "subscribers that change nothing cause no commit, and still count"),
  idle("idle-subscribers-at-one-member", "idle subscribers cause no commit if only one member runs a Redis server", {
    hasServer: (member) => member === 0,
  }),
];
