// Scenarios in which Byzantine members follow a plan to attack the state, the liveness or the resources of the honest members. In
// most of them, one of four members is Byzantine.
import { type AuthorIndex, concatBytes, type Round } from "@quorate/core";
import {
  BLOCK_KIND,
  type BlockHeader,
  type BlockSignature,
  CHUNKS,
  decodeFrame,
  decodeMessage,
  encodeFrame,
  encodeMessage,
  encodeSignatures,
  FIRST_PLACE,
  FRONTIER,
  FRONTIER_REQUEST,
  type Frame,
  GONE,
  headerBytesMax,
  isFor,
  isProposal,
  isSupervisorFrame,
  type Message,
  NO_DIGEST,
  PAGE,
  PAGE_REQUEST,
  readWord,
  SIGNATURE,
  SYNC_DONE,
  TARGET,
  TARGET_REQUEST,
  WANT,
  withSignatures,
  writeHeader,
} from "@quorate/engine/internals";
import { oldCertificates, signDigests } from "../../adversary/attacks.ts";
import { type OfferedState, ScriptedSource } from "../../adversary/scripted-source.ts";
import { wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { createToyCrypto, toyKey } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, regionDelays, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, keepWriting, noteWrite, undecidedRoundOf, when } from "./expect.ts";

const BYZANTINE = 3;
const HONEST = [0, 1, 2];
const CRYPTO = createToyCrypto({ self: BYZANTINE, seed: 1 });
const SILENT: Scenario["adversaries"] = { members: [BYZANTINE], behaviours: ["silent"] };
const ASK_FOR_STATE = encodeFrame({ kind: TARGET_REQUEST, id: 1, indexMin: 1, step: 128, resumes: false });

function attack(parts: Pick<Scenario, "name" | "about"> & Partial<Scenario>): Scenario {
  return defineScenario({
    stakes: equalStakes(4),
    fault: { crash: 0, byzantine: 1 },
    adversaries: { members: [BYZANTINE], behaviours: [] },
    rules: { gcDepth: 32, weakDepth: 16, checkpointCommits: 16 },
    delays: { kind: "even", from: 10, to: 12 },
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    ...parts,
  });
}

function send({ world }: ScenarioRun, to: AuthorIndex, what: Message | Uint8Array): void {
  world.network.send(BYZANTINE, to, "blocks", what instanceof Uint8Array ? what : encodeMessage(what));
}

/**
 * Passes each message that is sent to the Byzantine member, except blocks, to `take`. The member's own replica receives only the
 * messages for which `take` returns false.
 */
function overhear({ world }: ScenarioRun, take: (from: AuthorIndex, message: Message | Frame) => boolean): void {
  world.network.tamper = (frame, from, to) => {
    if (to !== BYZANTINE || frame[0] === BLOCK_KIND) return frame;
    const message = isSupervisorFrame(frame) ? decodeFrame(frame) : decodeMessage(frame, 4);
    return message !== undefined && take(from, message) ? undefined : frame;
  };
}

function every(run: ScenarioRun, ms: number, act: () => void): void {
  act();
  run.after(ms, () => every(run, ms, act));
}

const paddedSignatures = attack({
  name: "padded-signatures",
  about: "a member signs its digests and one byte more, then falls silent: honest members do not ignore each other",
  chaosMs: [3_000, 3_000],
  script: (run) => {
    run.world.network.tamper = (frame, from, to) => {
      if (from !== BYZANTINE) return frame;
      if (run.now > run.clientsAt + 1_500) return undefined;
      // One honest member gets no proposal, and fetches the block from another honest member.
      if (frame[0] === BLOCK_KIND) return isProposal(frame) && readWord(frame, 8) % 3 !== to ? frame : undefined;
      const message = decodeMessage(frame, 4);
      if (message?.kind !== SIGNATURE) return frame;
      const padded = signDigests(CRYPTO, concatBytes([message.digests, Uint8Array.of(0)]));
      return encodeMessage({ kind: SIGNATURE, ...padded });
    };
    run.after(2_000, keepWriting(run, HONEST));
    run.after(2_000, () => noteWrite(run, 0, "write after the attack"));
  },
  check: (run) => expectNote(run, "write after the attack", { most: 500 }),
});

const replayedCertificates = attack({
  name: "replayed-certificates",
  about: "a member repeats old certificates, over four regions: the signatures of the current round stay",
  adversaries: SILENT,
  rules: { gcDepth: 24, weakDepth: 12 },
  delays: regionDelays(["virginia", "dublin", "tokyo", "frankfurt"]),
  chaosMs: [27_000, 27_000],
  script: (run) => {
    run.after(1_000, () => run.after(19_000, keepWriting(run, HONEST)));
    run.after(21_000, () => {
      const old = run.world.replicas[0]!.disk.records.filter(({ round }) => round < undecidedRoundOf(run, 0) - 24);
      const frames = oldCertificates(old, 4).flat();
      run.note("old certificates", frames.length / 2);
      every(run, 50, () => {
        for (const member of HONEST) for (const frame of frames.slice(0, 96)) send(run, member, frame);
      });
    });
    run.after(22_000, () => noteWrite(run, 0, "write during the attack"));
  },
  check: (run) => [
    ...expectNote(run, "old certificates", { least: 48 }),
    ...expectNote(run, "write during the attack", { most: 2_000 }),
  ],
});

const requestedLogReads = attack({
  name: "requested-log-reads",
  about: "a member sends 1,600 small requests that each need a read of the log: one read is under way at a time",
  chaosMs: [1_000, 1_000],
  script: (run) => {
    run.after(500, keepWriting(run, HONEST));
    run.after(600, () => {
      for (let nth = 0; nth < 1_600; nth++)
        send(run, 0, { kind: WANT, rounds: [127, 127, 127, 127], position: 1, parts: 8 });
    });
    run.after(900, () => run.note("reads at a time", run.world.replicas[0]!.disk.readsMax));
  },
  check: (run) => expectNote(run, "reads at a time", { least: 1, most: 1 }),
});

/**
 * Creates a scenario in which the Byzantine member, as the receiver of a state transfer, requests the next page of the manifest
 * only every 20 s. A source keeps the blocks that follow a snapshot for its receiver, so the attack aims to stop the other
 * members from trimming their block logs. If they kept these blocks without a limit, their logs would hold about 3,000 records.
 */
function pinnedLog(parts: Pick<Scenario, "name" | "about"> & Partial<Scenario>, values: number): Scenario {
  return attack({
    adversaries: SILENT,
    chaosMs: [80_000, 80_000],
    script: (run) => {
      const next = HONEST.map(() => FIRST_PLACE);
      overhear(run, (from, message) => {
        if (message.kind === PAGE) next[from] = message.chunks.at(-1)!.end;
        return false;
      });
      for (let nth = 0; nth < values; nth++) run.submit(0, ["SET", `large${nth}`, "v".repeat(64 * 1024)]);
      run.after(700, () => {
        for (const member of HONEST) send(run, member, ASK_FOR_STATE);
      });
      run.after(1_000, () =>
        every(run, 20_000, () => {
          for (const member of HONEST)
            send(run, member, encodeFrame({ kind: PAGE_REQUEST, id: 1, from: next[member]!, chunkBytes: 1000 }));
        }),
      );
      every(run, 250, () => run.open && run.submit(0, ["SET", "x", String(run.now).padEnd(values * 400)]));
      const pinned = () => undecidedRoundOf(run, 0) - run.world.replicas[0]!.disk.records[0]!.round;
      run.after(79_000, () => run.note("rounds in the log", pinned()));
    },
    check: (run) => [
      ...expectEvents(run, "snapshot-served", 3),
      ...expectNote(run, "rounds in the log", { most: 200 }),
    ],
    ...parts,
  });
}

const requestsAfterLastPiece = pinnedLog(
  {
    name: "requests-after-last-piece",
    about: "a member keeps asking for pages after the last one of a snapshot: the others delete their old blocks",
  },
  0,
);

const slowSnapshotReader = pinnedLog(
  {
    name: "slow-snapshot-reader",
    about: "a member reads a large snapshot very slowly: the others retain a limited part of their logs",
    tuning: { retainedBytesMax: 100_000 },
  },
  20,
);

interface Crafted {
  readonly round: Round;
  readonly digest: Uint8Array;
  /** Sends this crafted block to the members in `to`, with the signatures that have arrived for it so far. */
  send(to: readonly AuthorIndex[]): void;
}

/**
 * Builds a block without commands for a Byzantine author, proposes it to `signers`, and collects their signatures. By default,
 * the block references no previous block of its author, and has the flag `recovered`, as the first block after a recovery does.
 */
function craft(
  { scenario, world }: ScenarioRun,
  header: Pick<BlockHeader, "author" | "round" | "strongParents"> & Partial<BlockHeader>,
  signers: readonly AuthorIndex[],
): Crafted {
  const { network } = world;
  const { author, round } = header;
  const members = scenario.stakes.length;
  const plain = { epoch: 0, previous: 0, time: 0, commands: 0, recovered: true, tick: false };
  const full = { ...plain, previousDigest: NO_DIGEST, sameRoundVotes: [1 << author], weakParents: [], ...header };
  const bytes = new Uint8Array(headerBytesMax(members));
  const content = bytes.subarray(writeHeader(bytes, bytes.length, full, members));
  const digest = CRYPTO.hash(content);
  const signatures = new Map<AuthorIndex, BlockSignature>(
    scenario.adversaries.members.map((self) => [self, signDigests(createToyCrypto({ self, seed: 1 }), digest)]),
  );
  const { sent } = network;
  network.sent = (from, to, frame, arrival) => {
    sent(from, to, frame, arrival);
    const message = to === author && frame[0] === SIGNATURE ? decodeMessage(frame, members) : undefined;
    if (message?.kind === SIGNATURE && isFor(message, digest)) signatures.set(from, message);
  };
  const show = (to: readonly AuthorIndex[], certificate: Uint8Array) => {
    for (const member of to) network.send(author, member, "blocks", withSignatures(content, certificate));
  };
  show(signers, new Uint8Array(0));
  return { round, digest, send: (to) => show(to, encodeSignatures(signatures)) };
}

/**
 * Performs a linearizable read at member 0, and records the time until the reply as the measurement "read", for the scenario's
 * check.
 */
function noteRead(run: ScenarioRun): void {
  const since = run.now;
  run.world.replicas[0]!.read(
    wordsOf(["GET", "x"]),
    ({ kind }) => kind === "reply" && run.note("read", run.now - since),
  );
}

function noteAccepted(run: ScenarioRun, author: AuthorIndex, { round }: Crafted): void {
  run.note("accepted", Number(run.world.replicas[0]!.runtime!.status().members[author]!.round === round));
}

const unorderedFrontier = attack({
  name: "unordered-frontier",
  about: "a member reports a certified block that no member will name: linearizable reads do not wait for it",
  adversaries: SILENT,
  chaosMs: [5_000, 5_000],
  script: (run) => {
    // The Byzantine member's answer arrives first.
    run.world.network.slow(BYZANTINE, 0.5);
    run.after(1_500, keepWriting(run, [0]));
    run.after(2_000, () => {
      const old = craft(
        run,
        { author: BYZANTINE, round: undecidedRoundOf(run, 0) - 15, strongParents: [0b111], tick: true },
        [0, 1],
      );
      overhear(run, (from, message) => {
        if (message.kind === FRONTIER_REQUEST) send(run, from, { kind: FRONTIER, id: message.id, round: old.round });
        return true;
      });
      run.after(200, () => run.after(200, keepWriting(run, [0])));
      run.after(800, () => old.send(HONEST));
      run.after(1_500, () => noteAccepted(run, BYZANTINE, old));
    });
    run.after(3_500, () => noteRead(run));
  },
  check: (run) => [...expectNote(run, "accepted", { least: 1 }), ...expectNote(run, "read", { most: 100 })],
});

const listedOldHistory = attack({
  name: "listed-old-history",
  about: "honest blocks list a block whose history has an old marked block: a read makes the rounds that order it",
  stakes: equalStakes(7),
  fault: { crash: 0, byzantine: 2 },
  adversaries: { members: [5, 6], behaviours: ["silent"] },
  chaosMs: [6_000, 6_000],
  script: (run) => {
    const honest = [0, 1, 2, 3, 4];
    const strongParents = [0b11111];
    run.after(1_500, keepWriting(run, [0]));
    run.after(2_000, () => {
      const undecidedRound = undecidedRoundOf(run, 0);
      const old = craft(run, { author: 5, round: undecidedRound - 15, strongParents, tick: true }, [0, 1, 2]);
      run.after(200, () => run.after(200, keepWriting(run, [0])));
      run.after(800, () => old.send(honest));
      run.after(900, () => {
        const previous = { previous: old.round, previousDigest: old.digest };
        const next = craft(run, { author: 5, round: undecidedRound - 4, strongParents, ...previous }, honest);
        // The author's newest block omits the two earlier blocks, so that no honest member references them.
        run.after(100, () => craft(run, { author: 5, round: undecidedRound - 2, strongParents }, honest));
        run.after(200, () => {
          const round = run.world.replicas[0]!.runtime!.status().round + 1;
          const listed = craft(
            run,
            { author: 6, round, strongParents, weakParents: [{ author: 5, round: next.round }] },
            honest,
          );
          run.after(500, () => noteAccepted(run, 6, listed));
        });
      });
    });
    run.after(4_000, () => noteRead(run));
  },
  check: (run) => [...expectNote(run, "accepted", { least: 1 }), ...expectNote(run, "read", { most: 500 })],
});

const leftOutBlock = attack({
  name: "left-out-block",
  about: "a member that was away first gets a block that leaves out an older one: it still fetches the older one",
  stakes: equalStakes(6),
  fault: { crash: 1, byzantine: 1 },
  adversaries: { members: [5], behaviours: ["silent"] },
  // The logs keep all blocks, so no snapshot helps.
  rules: { gcDepth: 32, weakDepth: 16 },
  faults: [
    { at: 1_000, fault: { verb: "partition", groups: [[4], [0, 1, 2, 3]] } },
    { at: 5_000, fault: { verb: "heal" } },
  ],
  chaosMs: [8_000, 8_000],
  script: (run) => {
    const signers = [0, 1, 2, 3];
    run.after(700, keepWriting(run, [0]));
    run.after(1_100, () => {
      const first = craft(run, { author: 5, round: undecidedRoundOf(run, 0) - 8, strongParents: [0b1111] }, signers);
      run.after(100, () => run.after(100, keepWriting(run, [0])));
      run.after(400, () => {
        const second = craft(run, { author: 5, round: first.round + 2, strongParents: [0b1111] }, signers);
        run.after(100, () => second.send([4]));
        run.after(100, () => run.after(2_500, keepWriting(run, [0])));
      });
    });
    run.after(7_000, () => run.note("commits behind", run.recorder.highest - run.world.replicas[4]!.index));
  },
  check: (run) => expectNote(run, "commits behind", { most: 0 }),
});

/**
 * Returns faults that isolate member 2 for a long time. From the time `at`, it first reaches only member 1, then also the
 * Byzantine member, and finally all members.
 */
function returnInTurn(at: number): Scenario["faults"] {
  return [
    { at: 2_000, fault: { verb: "partition", groups: [[2], [0, 1, BYZANTINE]] } },
    { at, fault: { verb: "heal" } },
    { at, fault: { verb: "partition", groups: [[2], [0, BYZANTINE]] } },
    { at: at + 300, fault: { verb: "heal" } },
    { at: at + 300, fault: { verb: "partition", groups: [[2], [0]] } },
    { at: at + 600, fault: { verb: "heal" } },
  ];
}

/**
 * Creates a scenario in which the Byzantine member offers a correct snapshot, and then tampers with the transfer. `change`
 * returns the frame to send instead and its delay, or undefined to leave a frame unchanged.
 */
function treacherousSource(
  parts: Pick<Scenario, "name" | "about">,
  change: (frame: Frame) => { readonly frame: Frame; readonly afterMs: number } | undefined,
  refusals: number,
): Scenario {
  return attack({
    ...parts,
    tuning: { chunkBytes: 256 },
    faults: [
      { at: 500, fault: { verb: "partition", groups: [[2], [0, 1, BYZANTINE]] } },
      { at: 3_500, fault: { verb: "heal" } },
    ],
    chaosMs: [8_000, 8_000],
    script: (run) => {
      const replica = run.world.replicas[2]!;
      run.world.network.tamper = (bytes, from) => {
        const changed = from === BYZANTINE && isSupervisorFrame(bytes) ? change(decodeFrame(bytes)!) : undefined;
        if (changed === undefined) return bytes;
        run.note("changed frames", 1);
        run.after(changed.afterMs, () => replica.receive(BYZANTINE, encodeFrame(changed.frame)));
        return undefined;
      };
      run.after(600, () => {
        for (let nth = 0; nth < 100; nth++) run.submit(0, ["SET", `key${nth}`, "v".repeat(1000)]);
        run.after(7_000, keepWriting(run, [0]));
      });
      when(
        run,
        () => run.recorder.restores > 0,
        () => run.note("restored after", run.now - run.clientsAt - 3_500),
      );
    },
    check: (run) => [
      ...expectNote(run, "changed frames", { least: 1 }),
      ...expectNote(run, "restored after", { most: 3_000 }),
      ...expectEvents(run, "snapshot-refused", refusals, refusals),
      ...expectEvents(run, "snapshot-abandoned", 0, 0),
    ],
  });
}

const falseChunks = treacherousSource(
  {
    name: "false-chunks",
    about: "a source changes a byte in each chunk: the receiver stores none, and uses the other sources",
  },
  (frame) =>
    frame.kind === CHUNKS
      ? { frame: { ...frame, bytes: frame.bytes.with(-1, ~frame.bytes.at(-1)!) }, afterMs: 0 }
      : undefined,
  1,
);

const falsePages = treacherousSource(
  { name: "false-pages", about: "a source ends the manifest early: the receiver takes the page of the other sources" },
  (frame) => (frame.kind === PAGE ? { frame: { ...frame, isLast: true }, afterMs: 0 } : undefined),
  1,
);

const lateFalsePages = treacherousSource(
  { name: "late-false-pages", about: "a false page arrives after a true one: the two do not prove each other" },
  (frame) => (frame.kind === PAGE ? { frame: { ...frame, isLast: true }, afterMs: 50 } : undefined),
  1,
);

const stallingSource = treacherousSource(
  {
    name: "stalling-source",
    about: "a source answers just before it would be given up: the other sources take over its requests",
  },
  (frame) => (frame.kind === PAGE || frame.kind === CHUNKS ? { frame, afterMs: 4_900 } : undefined),
  0,
);

const unconfirmedPieces = attack({
  name: "unconfirmed-pieces",
  about: "a member offers a state that no other member has, and pushes its chunks: the receiver ignores them",
  faults: returnInTurn(5_000),
  chaosMs: [13_000, 13_000],
  script: (run) => {
    const bytes = new Uint8Array(100);
    overhear(run, (from, message) => {
      if (message.kind !== TARGET_REQUEST) return false;
      const { id } = message;
      const claim = { first: 0, last: 1e9, digest: "00", bytes: 0, point: bytes };
      const source = new ScriptedSource(() => ({ claim, snapshot: run.world.replicas[BYZANTINE]!.machine.snapshot() }));
      send(run, from, encodeFrame(source.answer(from, message, toyKey(BYZANTINE, 0), 0)!));
      every(run, 50, () => {
        send(run, from, encodeFrame({ kind: CHUNKS, id, bytes }));
        run.note("pieces", (run.notes.get("pieces") ?? 0) + 1);
      });
      return true;
    });
    run.after(1_500, keepWriting(run, [0]));
    run.after(2_100, () => run.after(2_500, keepWriting(run, [0])));
    run.after(12_500, () => noteWrite(run, 2, "write at the receiver"));
  },
  check: (run) => [
    ...expectNote(run, "pieces", { least: 50 }),
    ...expectNote(run, "write at the receiver", { most: 200 }),
  ],
});

/**
 * Creates a scenario in which member 2 returns after a long absence and needs a snapshot. Whenever it asks the Byzantine member
 * for blocks, that member claims to have deleted them. With `sendsOldState`, the Byzantine member also answers requests for a
 * snapshot by offering an old one.
 */
function falseSource(parts: Pick<Scenario, "name" | "about">, sendsOldState: boolean): Scenario {
  const victim = 2;
  return attack({
    // Member 2 is away for longer than the donor retains its log for the old snapshot.
    faults: returnInTurn(40_000),
    chaosMs: [55_000, 55_000],
    script: (run) => {
      let old: OfferedState | undefined;
      const source = new ScriptedSource(() => old);
      const replica = run.world.replicas[victim]!;
      overhear(run, (from, message) => {
        if (message.kind === TARGET)
          old = { claim: message.claim, snapshot: run.world.replicas[from]!.machine.snapshot() };
        if (message.kind === TARGET_REQUEST && sendsOldState)
          send(run, from, encodeFrame(source.answer(from, message, toyKey(BYZANTINE, 0), 0)!));
        if (message.kind === WANT && from === victim) send(run, from, { kind: SYNC_DONE, outcome: GONE, position: 0 });
        return from === victim && (message.kind === TARGET_REQUEST || message.kind === WANT);
      });
      run.after(1_500, keepWriting(run, [0]));
      run.after(300, () => send(run, 0, ASK_FOR_STATE));
      run.after(37_000, () => run.after(4_000, keepWriting(run, [0])));
      run.after(40_000, () => {
        const since = run.now;
        const before = replica.index;
        run.note("old state", old?.claim.last ?? 0);
        run.note("commits lost", 0);
        every(run, 2, () => {
          send(run, victim, { kind: SYNC_DONE, outcome: GONE, position: 0 });
          if (replica.index < before) run.note("commits lost", before - replica.index);
        });
        const isBack = () => replica.index >= run.recorder.highest - 2;
        when(run, isBack, () => run.note("back after", run.now - since));
      });
    },
    check: (run) => [
      ...expectNote(run, "old state", { least: 1 }),
      ...expectNote(run, "commits lost", { most: 0 }),
      ...expectNote(run, "back after", { most: 10_000 }),
    ],
    ...parts,
  });
}

const silentSource = falseSource(
  {
    name: "silent-snapshot-source",
    about: "a member keeps reporting deleted blocks, and offers no snapshot: the other members supply one",
  },
  false,
);

const oldSnapshot = falseSource(
  { name: "old-snapshot", about: "a member sends a true but old snapshot: the state of the receiver does not go back" },
  true,
);

export const ATTACKS: readonly Scenario[] = [
  paddedSignatures,
  replayedCertificates,
  requestedLogReads,
  requestsAfterLastPiece,
  slowSnapshotReader,
  unorderedFrontier,
  listedOldHistory,
  leftOutBlock,
  falseChunks,
  falsePages,
  lateFalsePages,
  stallingSource,
  unconfirmedPieces,
  silentSource,
  oldSnapshot,
];
