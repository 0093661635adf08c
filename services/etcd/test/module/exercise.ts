// For the simulator: clients write and compact, and watchers follow them through the `Watches` of one replica after another. The
// true events come from a model that replays the log.
import { bytesOf, type Machine } from "@quorate/machine";
import type { Exercise, ExerciseContext, MachineClient, Replica, WorkloadHost } from "@quorate/sim";
import { type KeyRange, rangeOf } from "../../src/module/key-range.ts";
import { fieldIn, itemsIn, numberIn } from "../../src/replies.ts";
import { openingWords, type ReadState, type Sink, type WatchEvent, Watches } from "../../src/watch/watches.ts";
import { Model, putsOf, txnOf } from "../model.ts";

/**
 * A deliberate defect in the code that serves etcd watches, which the simulator's checks must detect. `read` wraps the function
 * that reads the state, and `sink` wraps the receiver of the events.
 */
export interface Canary {
  read?(honest: ReadState): ReadState;
  sink?(honest: Sink<readonly WatchEvent[]>): Sink<readonly WatchEvent[]>;
}

type Delivery = { readonly events: readonly WatchEvent[] } | { readonly progress: number };

/**
 * What one simulated client has received from one etcd watch. The client resumes the watch on another replica after a failure,
 * and this object covers all of these replicas.
 */
interface Story {
  readonly range: KeyRange;
  /**
   * The revision at which the watch starts. For a watch that starts at the current revision, it is 0 until the first replica has
   * reported that revision.
   */
  start: number;
  /**
   * The revision from which the client resumes the watch when it moves to another replica. It is computed as etcd's own clients
   * do.
   */
  next: number;
  readonly deliveries: Delivery[];
  compacted?: number;
}

const KEYS = ["a", "ab", "b", "c"];
const RANGES = [rangeOf("a"), rangeOf("a", "b"), rangeOf("ab", "c"), rangeOf("\0", "\0"), rangeOf("k00100", "\0")];
const EXPECTED = { expects: ["INVALID", "OUTOFRANGE", "NOTFOUND", "PRECONDITION"] };
/**
 * The number of keys that the test changes in a single etcd revision. The server reads events in pages of limited size, and this
 * many events fill more than two pages.
 */
export const LARGE_REVISION = 600;
const WATCHERS = 3;

export function watches(context: ExerciseContext, host: WorkloadHost, canary: Canary = {}): Exercise {
  const counts = { "watch events": 0, "watch progress": 0, "watch resumed": 0, "watch compacted": 0, "watch pages": 0 };
  const stories: Story[] = [];
  /**
   * The object that serves etcd watches at each simulated replica. The key is the replica's state machine: a restart creates a
   * new state machine, and so also gets a new object.
   */
  const servers = new WeakMap<Machine, { readonly watches: Watches; readonly read: ReadState; index: number }>();
  let revision = 1;
  let hasLargeRevision = false;

  const isRunning = (): boolean => !context.closing || context.busy;

  function serverOf(replica: Replica) {
    const { machine } = replica;
    const honest: ReadState = (words) => {
      if (!replica.isUp || replica.isPaused || replica.machine !== machine) return undefined;
      const answer = machine.query(words.map(bytesOf), 0);
      return "reply" in answer ? answer.reply : undefined;
    };
    if (!servers.has(machine))
      servers.set(machine, { watches: new Watches(canary.read?.(honest) ?? honest, () => {}), read: honest, index: 0 });
    return servers.get(machine)!;
  }

  function sinkOf(own: readonly Story[], state: { isCongested: boolean }): Sink<readonly WatchEvent[]> {
    let pages: (readonly WatchEvent[])[] = [];
    const sink: Sink<readonly WatchEvent[]> = {
      ...{ user: "", tenant: 0, format: "plain" },
      get isCongested() {
        return state.isCongested;
      },
      encode: (events) => events,
      add: (page) => pages.push(page),
      discard: () => pages.splice(0),
      send(id) {
        const story = own[Number(id)]!;
        const events = pages.flat();
        if (pages.length > 1) counts["watch pages"]++;
        pages = [];
        if (events.length === 0) return;
        story.deliveries.push({ events });
        story.next = events.at(-1)!.after.modRevision + 1;
        counts["watch events"] += events.length;
      },
      progress(id, progress) {
        for (const story of id === undefined ? own : [own[Number(id)]!]) {
          if (story.compacted !== undefined) continue;
          story.deliveries.push({ progress });
          story.next = progress + 1;
          counts["watch progress"]++;
        }
      },
      ended(id, reason) {
        if ("error" in reason) context.fail(`a watch ended with ${reason.error}`);
        else own[Number(id)]!.compacted = reason.compacted;
        counts["watch compacted"]++;
      },
    };
    return canary.sink?.(sink) ?? sink;
  }

  /** Runs a client's watches in one stream on one replica, until that replica fails or the client switches to another replica. */
  function* follow(client: MachineClient, own: readonly Story[], isLast: boolean) {
    const { rng } = client;
    const running = host.replicas.filter(({ isPaused, isUp }) => isUp && !isPaused);
    const replica = isLast
      ? running.toSorted((one, other) => other.index - one.index)[0]
      : running.length > 0 && rng.pick(running);
    if (!replica) return yield* client.sleep(20);
    const { machine } = replica;
    const server = serverOf(replica);
    const state = { isCongested: false };
    const stream = server.watches.open(sinkOf(own, state));
    for (const [id, story] of own.entries()) {
      if (story.compacted !== undefined) continue;
      const { next: start, range } = story;
      const opening = server.read(openingWords(story.range, story.next), "", 0)!;
      if (start > 0) counts["watch resumed"]++;
      else story.start = story.next = numberIn(itemsIn(opening)[0]) + 1;
      stream.add(String(id), { range, start, wantsPrevious: true, wantsProgress: true }, opening);
    }
    if (isLast) {
      server.watches.changed();
      for (let steps = 0; steps < 100_000 && server.watches.step(); steps++);
    }
    for (
      let left = isLast ? 0 : rng.pick([5, 50, 400]);
      left > 0 && replica.machine === machine && isRunning();
      left--
    ) {
      yield* client.sleep(rng.pick([3, 20, 100]));
      if (server.index !== machine.index || rng.chance(0.1)) server.watches.changed();
      server.index = machine.index;
      if (rng.chance(0.05)) state.isCongested = !state.isCongested;
      if (!state.isCongested) stream.resume();
      if (rng.chance(0.1)) stream.requestProgress();
      if (rng.chance(0.1)) server.watches.reportProgress();
      for (let steps = rng.integer(6); steps > 0; steps--) server.watches.step();
    }
    stream.close();
  }

  function* write(client: MachineClient, words: readonly string[]) {
    const result = yield* client.command(words, EXPECTED);
    if (result.kind === "reply") revision = Math.max(revision, numberIn(itemsIn(result.reply)[0]));
  }

  /** The last revision that each watch has reached by the end of the run. */
  const reached = new Map<Story, number>();

  return {
    counts,
    watchers: WATCHERS,
    *run(client) {
      const { rng } = client;
      const put = (): string[] => [
        "PUT",
        rng.pick(KEYS),
        `v${context.unique()}`,
        ...(rng.chance(0.2) ? ["LEASE", "7"] : []),
      ];
      if (!hasLargeRevision && rng.chance(0.02)) {
        hasLargeRevision = true;
        for (const words of putsOf("k", LARGE_REVISION)) if (!context.closing) yield* write(client, words);
        yield* write(client, ["ETCD.DELETE", "k", "END", "l", "LAZY"]);
      } else if (rng.chance(0.05)) yield* write(client, ["ETCD.COMPACT", String(revision - rng.pick([0, 5, 30]))]);
      else if (rng.chance(0.1))
        yield* write(
          client,
          rng.pick([
            ["ETCD.GRANT", "1000000", "ID", "7"],
            ["ETCD.REVOKE", "7"],
          ]),
        );
      else if (rng.chance(0.2)) yield* write(client, ["ETCD.DELETE", rng.pick(KEYS), "END", "c"]);
      else yield* write(client, txnOf(rng.chance(0.5) ? [put()] : [put(), put()]));
    },
    *watch(client) {
      const own: Story[] = [];
      while (isRunning()) {
        if (own.filter(({ compacted }) => compacted === undefined).length < 3) {
          const start = client.rng.chance(0.5)
            ? 0
            : Math.max(1, revision + 2 - client.rng.integer(client.rng.pick([8, 8, 60])));
          stories.push(own[own.push({ range: client.rng.pick(RANGES), start, next: start, deliveries: [] }) - 1]!);
        }
        yield* follow(client, own, false);
        yield* client.sleep(5);
      }
      const known = revision;
      yield* follow(client, own, true);
      const furthest = Math.max(...host.replicas.map(({ index }) => index));
      const last = host.replicas.find(({ index, isPaused, isUp }) => isUp && !isPaused && index === furthest);
      // The watches of a pending deletion wait for later commits.
      const keys = last && numberIn(fieldIn(serverOf(last).read(["ETCD.STATUS"], "", 0)!, "keys"));
      const visible = last && numberIn(itemsIn(serverOf(last).read(["ETCD.RANGE", "\0", "END", "\0"], "", 0))[1]);
      if (last !== undefined && keys === visible) for (const story of own) reached.set(story, known);
    },
    check({ fail, log }) {
      const model = new Model();
      let compacted = -1;
      for (const { reply, words } of log.commands) {
        if (!words[0]!.startsWith("ETCD.") || reply.kind === "error") continue;
        model.apply(words);
        if (words[0] === "ETCD.COMPACT") compacted = Number(words[1]);
        if (numberIn(itemsIn(reply)[0] ?? reply) !== model.revision) fail(`${words[0]} has a wrong revision`);
      }
      for (const story of stories) {
        const isEarly =
          story.compacted !== undefined && !(story.next < story.compacted && story.compacted <= compacted);
        const problem = isEarly ? "ends without a compaction" : problemOf(story, model, reached.get(story));
        if (problem !== undefined) fail(`a watch from revision ${story.start} ${problem}`);
      }
    },
  };
}

function problemOf({ compacted, deliveries, range, start }: Story, model: Model, end = 0): string | undefined {
  const expected = model.eventsIn(range, start);
  const nameOf = ({ after }: WatchEvent): string => `${after.modRevision} ${after.key}`;
  const places = new Map(expected.map((event, at) => [nameOf(event), at]));
  const revisionAt = (at: number): number => expected[at]?.after.modRevision ?? Infinity;
  let count = 0;
  for (const delivery of deliveries) {
    if ("progress" in delivery) {
      if (revisionAt(count) <= delivery.progress) return `has progress to ${delivery.progress} before an event`;
      if (count > 0 && revisionAt(count - 1) > delivery.progress) return "has progress below its last event";
      continue;
    }
    const found = delivery.events.map((event) => places.get(nameOf(event)) ?? -1);
    if (found.some((place, at) => place < found[at - 1]!)) return "has events in the wrong order";
    for (const [at, { after, before }] of delivery.events.entries()) {
      if (found[at]! < count) return `has a duplicate or foreign event at revision ${after.modRevision}`;
      if (found[at]! > count) return `has a gap before revision ${after.modRevision}`;
      const truth = expected[count++]!;
      // An event at the revision of a compaction has no earlier version.
      if (JSON.stringify([after, before]) !== JSON.stringify([truth.after, before && truth.before]))
        return `has a wrong value at revision ${after.modRevision}`;
    }
    if (revisionAt(count) === revisionAt(count - 1)) return `has a part of revision ${revisionAt(count)}`;
  }
  return compacted === undefined && start > 0 && revisionAt(count) <= end ? "has a gap at its end" : undefined;
}
