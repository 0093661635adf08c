// The cases for the form of blocks, for the rules of the graph, and for certificates. Each bound has a case on both of its sides.
import { concatBytes, Writer } from "@quorate/core";
import type { Case } from "@quorate/test-kit/specification";
import { NO_DIGEST, withSignatures } from "../../src/dag/block.ts";
import { BlockWriter, type Draft } from "./blocks.ts";
import { casesOf, type Row } from "./cases.ts";
import { commandOf, Graph } from "./graphs.ts";
import { type Setup, Signers } from "./signers.ts";

export interface CaseGroup {
  readonly graph: Graph;
  readonly cases: readonly Case[];
}

type Rows = readonly Row<Uint8Array>[];

const CRASH: Setup = { stakes: [1, 1, 1], fault: { crash: 1, byzantine: 0 }, limits: { payloadBytesMax: 64 } };
export const BYZANTINE: Setup = { stakes: [1, 1, 1, 1], fault: { crash: 0, byzantine: 1 } };
const ALL = [0, 1, 2];
const PING = [commandOf("PING")];

const weak = (...refs: readonly (readonly [round: number, author: number])[]) =>
  refs.map(([round, author]) => ({ round, author }));

/** Returns rounds in which each of these authors references all of them. */
const fullRounds = (first: number, last: number, authors: readonly number[]): Draft[] =>
  Array.from({ length: last - first + 1 }, (_, at) => first + at).flatMap((round) =>
    authors.map((author) => ({ author, round, strongParents: round > 1 ? authors : [] })),
  );

const blockCases = (graph: Graph, rows: Rows): Case[] =>
  casesOf("block", graph.name, (bytes) => graph.received().accepts(bytes), rows);

const formCases = (graph: Graph, rows: Rows): Case[] =>
  casesOf("form", graph.name, (bytes) => graph.received().decode(bytes) !== undefined, rows);

function begin(name: string, setup: Setup, drafts: readonly Draft[]) {
  const writer = new BlockWriter(new Signers(setup));
  const blocks = drafts.map((draft) => writer.certify(writer.add(draft), ALL));
  return { graph: new Graph(name, writer.signers, blocks), writer };
}

function crashMode(): CaseGroup {
  const rider = { author: 5, round: 2, strongParents: ALL, payload: PING };
  const drafts = [...fullRounds(1, 1, ALL), rider, ...fullRounds(2, 4, ALL)].map((draft) =>
    draft.round === 4 && draft.author === 0 ? { ...draft, sameRoundVotes: [0, 1] } : draft,
  );
  const { graph, writer } = begin("four rounds in crash mode", CRASH, drafts);
  const block = (changes: Partial<Draft> = {}) =>
    writer.content({ author: 1, round: 5, strongParents: [0, 1], ...changes });
  const gap = { previous: 3, strongParents: [0, 2] };
  const ride = { author: 4, payload: PING };
  const cases = [
    ...blockCases(graph, [
      ["a block with a quorum of parents", block()],
      ["a block with too few parents", block({ strongParents: [1] }), "quorum of parents"],
      [
        "a weak parent in place of a strong one",
        block({ strongParents: [1], weakParents: weak([3, 0]) }),
        "quorum of parents",
      ],
      ["a block of the kind 0", block().with(0, 0), "kind of a block"],
      ["a block of another epoch", block({ epoch: 1 }), "epoch of a block"],
      ["all flags of crash mode", block({ recovered: true, tick: true, checkpoint: true, restarted: true })],
      ...[32, 64, 128].map((flag) => [`a block with the flag ${flag}`, block().with(1, flag), "known flags"] as const),
      ["the flag 4 in crash mode", block().with(1, 4), "flag of the mode"],
      ["the time 2^47", block({ time: 2 ** 47 })],
      ["the time 2^47 + 1", block({ time: 2 ** 47 + 1 }), "time range"],
      ["a block that does not vote for itself", block({ sameRoundVotes: [0] }), "vote for itself"],
      ["a vote for an author that does not exist", block({ sameRoundVotes: [1, 6] }), "unused bits"],
      ["a vote for a block that the graph lacks", block({ sameRoundVotes: [1, 2, 5] })],
      ["a block that leaves a round out", block(gap)],
      ["an own strong parent that is not the previous block", block({ previous: 3 }), "own strong parent"],
      ["weak parents in round 1 and of a rider", block({ weakParents: weak([1, 2], [2, 5]) })],
      ["a weak parent two rounds back", block({ weakParents: weak([3, 2]) })],
      ["a weak parent one round back", block({ weakParents: weak([4, 2]) }), "weak parent range"],
      ["the previous block as a weak parent", block({ ...gap, weakParents: weak([2, 5], [3, 1]) })],
      ["another own block as a weak parent", block({ ...gap, weakParents: weak([2, 1]) }), "own weak parent"],
      ["weak parents in descending order", block({ weakParents: weak([2, 5], [3, 2]) }), "order of weak parents"],
      ["two weak parents of one author", block({ weakParents: weak([2, 2], [3, 2]) }), "order of weak parents"],
      ["a weak and a strong parent of one author", block({ weakParents: weak([3, 0]) }), "weak or strong"],
      ["the largest payload, with a malformed command", block({ payload: [new Uint8Array(60)] })],
      ["a payload with one byte too many", block({ payload: [new Uint8Array(61)] }), "payload size"],
      ["more commands than stated", block({ payload: PING, commands: 0 }), "number of commands"],
      ["fewer commands than stated", block({ payload: PING, commands: 2 }), "number of commands"],
      ["a command that lacks its last byte", block({ payload: PING }).subarray(0, -1), "complete field"],
      ["a rider", block(ride)],
      ["a rider without commands", block({ ...ride, payload: [] }), "form of a rider"],
      ["a rider with a flag", block({ ...ride, checkpoint: true }), "form of a rider"],
      ["a rider that leaves a round out", block({ ...ride, ...gap }), "form of a rider"],
      ["a second block in a round", block({ round: 4, tick: true }), "one block in a round"],
      ["a missing strong parent", block({ strongParents: [0, 1, 3] }), "parents first"],
      ["a missing weak parent", block({ weakParents: weak([3, 3]) }), "parents first"],
      ["a missing own rider", block({ sameRoundVotes: [1, 4] }), "parents first"],
      ["a block that repeats a vote", block({ author: 0 })],
      ["a block that drops a vote", block({ author: 0, strongParents: [0, 2] }), "repeated votes"],
      [
        "a recovered block that drops a vote",
        block({ author: 0, strongParents: [0, 2], recovered: true }),
        "repeated votes",
      ],
      ["a rider that drops a vote", block({ ...ride, author: 3, strongParents: [0, 2] }), "repeated votes"],
      ["a vote that need not be repeated after a gap", block({ author: 0, previous: 3, strongParents: [1, 2] })],
    ]),
    ...formCases(graph, [
      ["the round 2^31 - 1", block({ round: 2 ** 31 - 1 })],
      ["the round 2^31", block({ round: 2 ** 31 }), "round range"],
      ["a previous block in the same round", block({ ...gap, previous: 5 }), "round range"],
      ["the round 0", block({ ...gap, round: 0, previous: 0 }), "round range"],
      ["a previous block that is no strong parent", block({ strongParents: [0, 2] }), "own strong parent"],
      ["an author that does not exist", block({ ...ride, author: 6 }), "unused bits"],
      ["a weak parent in round 0", block({ weakParents: weak([0, 2]) }), "weak parent range"],
      ["a weak parent whose author does not exist", block({ weakParents: weak([3, 6]) }), "weak parent range"],
    ]),
  ];
  return { graph, cases };
}

function firstRounds(): CaseGroup {
  const { graph, writer } = begin("two blocks in round 1", CRASH, fullRounds(1, 1, [0, 1]));
  const block = (changes: Partial<Draft>) => writer.content({ author: 2, round: 1, strongParents: [], ...changes });
  const cases = blockCases(graph, [
    ["strong parents in round 1", block({ strongParents: [0, 3] })],
    ["an own strong parent in round 1", block({ strongParents: [2] }), "own strong parent"],
    ["a vote for the own rider in round 1", block({ sameRoundVotes: [2, 5] }), "parents first"],
    ["a rider in round 1", block({ author: 5, payload: PING }), "form of a rider"],
    ["a first block in round 2", block({ round: 2, previous: 0, strongParents: [0, 1] })],
    ["too few parents in round 2", block({ round: 2, previous: 0, strongParents: [0] }), "quorum of parents"],
    ["a missing parent in round 1", block({ round: 2, strongParents: ALL }), "parents first"],
  ]);
  return { graph, cases };
}

function wideMasks(): CaseGroup {
  const { graph, writer } = begin("nine members", { ...CRASH, stakes: Array.from({ length: 9 }, () => 1) }, []);
  const block = writer.content({ author: 8, round: 1, strongParents: [17], sameRoundVotes: [8, 16] });
  return { graph, cases: blockCases(graph, [["masks of three bytes", block]]) };
}

function window(): CaseGroup {
  const drafts = [...fullRounds(1, 1, ALL), ...fullRounds(2, 4, [0, 1])];
  const { graph, writer } = begin("four rounds with a window of 3", { ...CRASH, window: 3 }, drafts);
  const block = (changes: Partial<Draft>) =>
    writer.content({ author: 2, round: 4, previous: 1, strongParents: [0], ...changes });
  const next = { author: 0, round: 5, previous: 4 };
  const cases = blockCases(graph, [
    ["no quorum of parents in round K", block({ round: 3, previous: 0 })],
    ["no quorum of parents in round K + 1", block({ previous: 0 }), "quorum of parents"],
    ["a previous block K rounds back", block({})],
    ["a previous block K + 1 rounds back", block({ round: 5 }), "quorum of parents"],
    ["a weak parent K rounds back", block({ ...next, weakParents: weak([2, 1]) })],
    ["a weak parent K + 1 rounds back", block({ ...next, weakParents: weak([1, 1]) }), "quorum of parents"],
    ["one author twice in a quorum", block({ strongParents: [1], previous: 0, round: 5 }), "quorum of parents"],
    ["a quorum without a strong parent", block({ strongParents: [], weakParents: weak([2, 0]) }), "a strong parent"],
    ["no parent in round 2", block({ round: 2, previous: 0, strongParents: [] }), "a strong parent"],
    ["a missing previous block", block({ previous: 2 }), "parents first"],
    ["a vote within the round of a window", block({ sameRoundVotes: [0, 2] }), "no rider or vote in a window"],
    [
      "a rider in a window",
      block({ ...next, author: 3, strongParents: [0, 1], payload: PING }),
      "no rider or vote in a window",
    ],
  ]);
  return { graph, cases };
}

function byzantineMode(): CaseGroup {
  const { graph, writer } = begin("no blocks in Byzantine mode", BYZANTINE, []);
  const contentOf = (changes: Partial<Draft>) => writer.content({ author: 0, round: 1, strongParents: [], ...changes });
  const content = contentOf({});
  const digest = writer.signers.hash(content);
  const other = (number: number): Uint8Array => NO_DIGEST.with(0, number);
  /** An entry with the digests that its author signs, and with the places that stand for them. */
  const entry = (author: number, signed = [digest], places: readonly (number | Uint8Array)[] = signed): Uint8Array => {
    const bytes = new Writer(256);
    bytes.raw(Uint8Array.of(author, places.length));
    for (const place of places)
      bytes.raw(typeof place === "number" ? Uint8Array.of(place) : Uint8Array.of(0, ...place));
    bytes.raw(writer.sign(author, signed).signature);
    return bytes.finish();
  };
  const withEntries = (...entries: readonly Uint8Array[]) => withSignatures(content, concatBytes(entries));
  const short = (author: number): Uint8Array => entry(author, [digest], [1]);
  const listing = (...others: readonly number[]) =>
    withEntries(entry(0, [digest, ...others.map(other)]), short(1), short(2));
  const valid = withEntries(entry(0), short(1), short(3));
  const stripped = (bytes: Uint8Array) => concatBytes([bytes, Uint8Array.of(255, 255)]);
  /** Returns stripped blocks of these rounds, and a certified one of the last round. */
  const chain = (rounds: readonly number[], first: Partial<Draft> = {}, last: Partial<Draft> = {}): Uint8Array[] =>
    rounds.map((round, at) => {
      const changes = at === 0 ? first : at === rounds.length - 1 ? last : {};
      const { author = 0, previous = rounds[at - 1] ?? 0 } = changes;
      const previousDigest = writer.digests.get(`${rounds[at - 1]} 0`) ?? NO_DIGEST;
      const strongParents = previous === round - 1 ? [author] : [];
      const bytes = writer.add({ author, round, previous, previousDigest, strongParents, ...changes });
      return at < rounds.length - 1 ? stripped(bytes) : writer.certify(bytes, ALL);
    });
  const sized = (bytes: number) => ({ payload: [new Uint8Array(bytes - 4)] });
  const [head, tail] = chain([2, 4]) as [Uint8Array, Uint8Array];
  const cases = [
    ...blockCases(graph, [
      ["a certificate of a quorum", valid],
      ["a certificate of all members", withEntries(entry(0), entry(1), short(2), short(3))],
      ["a certificate with too few signers", withEntries(entry(0), short(1)), "quorum of signers"],
      ["a proposal", withEntries(), "quorum of signers"],
      ["a stripped block without a proof", stripped(content), "quorum of signers"],
      ["a false signature of a block", valid.with(-10, valid.at(-10)! ^ 1), "signature"],
      ["a signer of another block", withEntries(entry(0), short(1), entry(2, [other(1)])), "signed digest"],
      ["a signer of no block", withEntries(entry(0), short(1), entry(2, [])), "signed digest"],
      ["signers in descending order", withEntries(entry(0), short(2), short(1)), "order of signers"],
      ["a signer of a block twice", withEntries(entry(0), short(1), short(2), short(2)), "order of signers"],
      [
        "a signer of a block that is no member",
        withEntries(entry(0), short(1), short(2), short(4)),
        "signer is a member",
      ],
      ["a signature of four digests", listing(1, 2, 3)],
      ["a signature of five digests", listing(1, 2, 3, 4), "number of digests"],
      ["the last place", withEntries(entry(0, [digest, other(1)]), short(1), entry(2, [other(1), digest], [2, 1]))],
      ["a place without a digest", withEntries(entry(0), short(1), entry(2, [digest], [1, 2])), "place of a digest"],
      ["no flag 4 in Byzantine mode", writer.certify(content.with(1, 0), ALL), "flag of the mode"],
      [
        "the flag 16 in Byzantine mode",
        writer.certify(contentOf({ restarted: true }), ALL),
        "no restart in Byzantine mode",
      ],
      [
        "a vote for a rider in Byzantine mode",
        writer.certify(contentOf({ sameRoundVotes: [0, 5] }), ALL),
        "unused bits",
      ],
    ]),
    ...casesOf(
      "chain",
      graph.name,
      (blocks: Uint8Array[]) => graph.received().proved(blocks).length === blocks.length,
      [
        ["two stripped blocks that fill a span", chain([32, 33, 63])],
        ["a proof in the next span", chain([31, 32]), "span of the proof"],
        ["a proof of another author", chain([2, 4], {}, { author: 1 }), "author of the proof"],
        ["a proof with another previous round", chain([2, 4], {}, { previous: 1 }), "round of the proof"],
        ["a proof with another digest", chain([2, 4], {}, { previousDigest: NO_DIGEST }), "digest of the proof"],
        ["a proof with a false signature", [head, tail.with(-10, tail.at(-10)! ^ 1)], "signature"],
        ["a stripped payload of 16 KiB", chain([2, 4], sized(16_384))],
        ["a stripped payload above 16 KiB", chain([2, 4], sized(16_385)), "stripped payload size"],
      ],
    ),
  ];
  return { graph, cases };
}

export const blockGroups = (): CaseGroup[] => [crashMode(), firstRounds(), wideMasks(), window(), byzantineMode()];
