// The cases for the signed statements that a program checks without a graph: epoch certificates, receipts and offers of commits.
import {
  concatBytes,
  decodeEpochCertificate,
  type EpochEnd,
  encodeEpochCertificate,
  encodeReceipt,
  encodeUtf8,
  firstEpoch,
  headInput,
  headStatement,
  isCertificateOf,
  leafInput,
  ProofError,
  ReceiptVerifier,
  type Signatures,
  toHex,
  Writer,
  writeSkips,
} from "@quorate/core";
import { bytesOf, packReply, type Reply } from "@quorate/machine";
import { statementOf } from "../../src/epochs/attestations.ts";
import { Follower } from "../../src/epochs/follower.ts";
import { type Attested, decodeFrame, encodeFrame } from "../../src/epochs/frames.ts";
import type { EpochCommit } from "../../src/epochs/history.ts";
import { PIECE_BYTES } from "../../src/epochs/source.ts";
import { OFFER, PIECE } from "../../src/frame-kinds.ts";
import { BYZANTINE, type CaseGroup } from "./block-cases.ts";
import { casesOf, type Row } from "./cases.ts";
import { commandOf, Graph } from "./graphs.ts";
import { FIRST_TIME, isValidSignature, Signers, sha256, signAll } from "./signers.ts";

const NO_BYTES = new Uint8Array(0);
const withByte = (bytes: Uint8Array): Uint8Array => concatBytes([bytes, Uint8Array.of(0)]);

/** Returns signatures that are encoded with their first one twice. */
function repeating(signatures: Signatures): Signatures {
  const entries = [...signatures, [...signatures][0]];
  return Object.assign(entries, { size: entries.length }) as never;
}

const forging = (signatures: Signatures, number: number): Signatures =>
  new Map([...signatures, ...signAll([number], NO_BYTES)]);

function written(write: (writer: Writer) => void): Uint8Array {
  const writer = new Writer(256);
  write(writer);
  return writer.finish();
}

function epochCases(graph: Graph) {
  const { signers } = graph;
  const header = signers.replacing(3, 100);
  const valid = signers.signEnd(header, [2, 0]);
  const signed = (numbers: readonly number[], end: EpochEnd = header, cluster?: Uint8Array) =>
    encodeEpochCertificate(signers.signEnd(end, numbers, cluster));
  const withSignatures = (signatures: Signatures) => encodeEpochCertificate({ ...valid, signatures });
  const naming = (epoch: number) => signed([0, 2], { ...header, next: { ...header.next, epoch } });
  const isValid = (bytes: Uint8Array): boolean => {
    const certificate = decodeEpochCertificate(bytes);
    return (
      certificate !== undefined &&
      isCertificateOf(toHex(signers.genesisHash), signers.epoch, certificate, isValidSignature)
    );
  };
  return casesOf("epoch", graph.name, isValid, [
    ["an epoch certificate of a quorum", encodeEpochCertificate(valid)],
    ["an epoch certificate of most members, with too little stake", signed([1, 2, 3]), "quorum of signers"],
    ["an epoch certificate with a signer that is no member", signed([0, 2, 4]), "signer is a member"],
    ["an epoch certificate with a signer twice", withSignatures(repeating(valid.signatures)), "signer appears once"],
    ["an epoch certificate with a needless false signature", withSignatures(forging(valid.signatures, 1)), "signature"],
    ["an epoch certificate of another cluster", signed([0, 2], header, new Uint8Array(32)), "signature"],
    [
      "an epoch certificate with an altered time",
      encodeEpochCertificate({ ...valid, time: valid.time + 1 }),
      "signature",
    ],
    ["an epoch certificate that names the same epoch", naming(0), "next epoch"],
    ["an epoch certificate that leaves an epoch out", naming(2), "next epoch"],
    ["a byte after an epoch certificate", withByte(signed([0, 2])), "no trailing bytes"],
  ]);
}

const text = (value: string): Reply => ({ kind: "bulk", value });
const hex = (value: string): string => toHex(bytesOf(value));

/** One reply of each kind, and its value in the vectors: the number of the kind, and the fields. */
const REPLIES: readonly (readonly [Reply, readonly unknown[]])[] = [
  [{ kind: "simple", text: "OK" }, [0, hex("OK")]],
  [
    { kind: "error", text: "", id: "verbatim", args: [text("ERR no")], effect: "kept" },
    [1, 2, hex("verbatim"), [[3, hex("ERR no")]]],
  ],
  [{ kind: "integer", value: -(2n ** 63n) }, [2, hex("-9223372036854775808")]],
  [text("\xff"), [3, "ff"]],
  [{ kind: "null" }, [4]],
  [{ kind: "null-array" }, [5]],
  [{ kind: "set", items: [text("a")] }, [7, [[3, "61"]]]],
  ...(
    [
      ["map", 8],
      ["pairs", 9],
      ["named", 13],
    ] as const
  ).map(
    ([kind, number]) =>
      [
        { kind, entries: [[text("a"), text("b")]] },
        [
          number,
          [
            [
              [3, "61"],
              [3, "62"],
            ],
          ],
        ],
      ] as const,
  ),
  [{ kind: "double", value: 1e21 }, [10, hex("1e+21")]],
  [{ kind: "boolean", value: true }, [11, true]],
  [{ kind: "verbatim", format: "txt", text: "a" }, [12, hex("txt"), "61"]],
  [{ kind: "decimal", text: "1.50" }, [14, hex("1.50")]],
  [{ kind: "dual", resp2: text("a"), resp3: { kind: "null" } }, [15, [3, "61"], [4]]],
];

function receiptCases(graph: Graph) {
  const { signers } = graph;
  const cluster = toHex(signers.genesisHash);
  const fields = {
    number: 126,
    user: encodeUtf8("ann"),
    index: 300,
    time: FIRST_TIME,
    database: 2,
    tag: encodeUtf8("7f"),
  };
  const words = [encodeUtf8("TXN")];
  const entryOf = (reply: Reply) =>
    written((writer) => {
      writer.varint(fields.number);
      writer.sized(fields.user);
      for (const value of [fields.index, fields.time, fields.database]) writer.varint(value);
      writer.sized(fields.tag);
      writer.varint(words.length);
      for (const word of words) writer.sized(word);
      writer.raw(bytesOf(packReply(reply)));
    });
  const short = entryOf({ kind: "null" });
  const long = entryOf({ kind: "array", items: REPLIES.map(([reply]) => reply) });
  const end = encodeEpochCertificate(signers.signEnd(signers.replacing(3, 100), [0, 2]));
  const receipt = ({
    entry = short,
    later = 0,
    epoch = 0,
    epochs = [] as Uint8Array[],
    numbers = [0, 2],
    change = (all: Signatures) => all,
  }) => {
    const previous = sha256(NO_BYTES);
    const leaves = Array.from({ length: later }, () => new Uint8Array(32));
    const head = [sha256(leafInput(entry)), ...leaves].reduce(
      (before, leaf) => sha256(headInput(before, leaf)),
      previous,
    );
    const signatures = change(signAll(numbers, headStatement(cluster, epoch, fields.number + later, head)));
    return encodeReceipt({ entry, previous, leaves, epoch, signatures, epochs });
  };
  const verify = (bytes: Uint8Array) => {
    const steps = new ReceiptVerifier(cluster, firstEpoch(signers.genesis)).verify(bytes);
    try {
      let step = steps.next();
      for (; !step.done;) {
        const task = step.value;
        step = steps.next(
          task.kind === "hash" ? sha256(task.bytes) : isValidSignature(task.key, task.bytes, task.signature),
        );
      }
      return {
        ...fields,
        words,
        reply: step.value.entry.length === short.length ? [4] : [6, REPLIES.map(([, value]) => value)],
      };
    } catch (error) {
      if (error instanceof ProofError) return undefined;
      throw error;
    }
  };
  return casesOf("receipt", graph.name, verify, [
    ["a receipt with a reply of each kind", receipt({ entry: long, later: 1 })],
    ["a receipt of epoch 1", receipt({ later: 2, epoch: 1, epochs: [end], numbers: [4, 0] })],
    ["a receipt with 255 later leaves", receipt({ later: 255 })],
    ["a receipt with 256 later leaves", receipt({ later: 256 }), "field range"],
    ["a receipt of the version 2", receipt({}).with(0, 2), "version of a receipt"],
    ["a receipt with an altered entry", receipt({}).with(4, 0), "signature"],
    ["a receipt with too few signers", receipt({ numbers: [0] }), "quorum of signers"],
    ["a receipt with a signer twice", receipt({ change: repeating }), "signer appears once"],
    [
      "a receipt with a former member as a signer",
      receipt({ epoch: 1, epochs: [end], numbers: [0, 2, 3] }),
      "signer is a member",
    ],
    ["a receipt that lacks an epoch certificate", receipt({ epoch: 1 }), "epoch of a receipt"],
    ["a receipt with an epoch certificate too many", receipt({ epochs: [end] }), "epoch of a receipt"],
    [
      "a receipt with a false epoch certificate",
      receipt({ epoch: 1, epochs: [end.with(-10, end.at(-10)! ^ 1)] }),
      "signature",
    ],
    ["a byte after a receipt", withByte(receipt({})), "no trailing bytes"],
  ]);
}

export function certificateGroup(): CaseGroup {
  const graph = new Graph("unequal stakes", new Signers({ stakes: [3, 1, 1, 1], fault: { crash: 2, byzantine: 0 } }));
  return { graph, cases: [...epochCases(graph), ...receiptCases(graph)] };
}

/** The last commit of epoch 0 in the cases for offers. */
const EPOCH_END = 5;

/** Encodes a commit of exactly `size` bytes if that is given. */
function commitBytes(index: number, size?: number): Uint8Array {
  const command = commandOf("PING");
  const encode = (payload: Uint8Array) =>
    written((writer) => {
      const isFull = index === 4;
      for (const value of [Number(index > EPOCH_END), index, FIRST_TIME + index, isFull ? 2 : 1]) writer.varint(value);
      writer.sizedHex("0011223344556677");
      writer.sizedHex(isFull ? "8899" : "");
      writer.flag(false);
      writer.flag(isFull);
      writeSkips(writer, isFull ? [{ place: 200, isRest: true }] : []);
      if (isFull) for (const value of [0, 6, FIRST_TIME, 0, 0, 0]) writer.varint(value);
      for (const value of [2, 7, FIRST_TIME, 300, 1]) writer.varint(value);
      writer.sized(payload);
    });
  const payloadOf = (bytes: Uint8Array) => concatBytes([new Uint8Array(Uint32Array.of(bytes.length).buffer), bytes]);
  if (size === undefined) return encode(payloadOf(command));
  const overhead = encode(new Uint8Array(PIECE_BYTES)).length - PIECE_BYTES;
  return encode(payloadOf(new Uint8Array(size - overhead - 4)));
}

export function offerGroup(): CaseGroup {
  const signers = new Signers(BYZANTINE);
  signers.epochs.push(signers.signEnd(signers.replacing(3, EPOCH_END), [0, 1, 2]));
  signers.epochs.push(signers.signEnd(signers.replacing(1, 100), [0, 1, 2]));
  const graph = new Graph("Byzantine mode after two changes of the members", signers);
  const keys = { hash: (bytes: Uint8Array) => signers.hash(bytes), verify: isValidSignature } as never;
  const epochOf = (index: number): number => Number(index > EPOCH_END);
  const range = (first: number, last: number) =>
    Array.from({ length: last - first + 1 }, (_, at) => commitBytes(first + at));
  const claimed = (
    first: number,
    last: number,
    {
      commits = range(first, last),
      epoch = epochOf(last),
      numbers = [0, 5],
      change = (all: Signatures) => all,
      extra = 0,
    } = {},
  ): Attested & { readonly data: Uint8Array } => {
    const data = concatBytes([...commits, new Uint8Array(extra)]);
    const digest = toHex(signers.hash(concatBytes(commits.map((commit) => signers.hash(commit)))));
    const claim = { first, last, bytes: data.length, digest, point: NO_BYTES };
    return { claim, data, signatures: change(signAll(numbers, statementOf(keys, epoch, claim))) };
  };
  const offer = (index: number, claims: readonly ReturnType<typeof claimed>[], pieceBytes = PIECE_BYTES) => {
    const { claim, signatures } = claims[0]!;
    const later = claims.slice(1);
    const all = concatBytes(claims.map(({ data }) => data));
    const frames = [
      encodeFrame({ kind: OFFER, id: 1, claim, signatures, later, isNewest: true, isLast: true, ageMs: 0 }),
    ];
    for (let at = 0; at < all.length; at += pieceBytes) {
      const bytes = all.subarray(at, at + pieceBytes);
      frames.push(
        encodeFrame({ kind: PIECE, id: 1, piece: at / pieceBytes, isLast: at + pieceBytes >= all.length, bytes }),
      );
    }
    return { index, frames };
  };
  const follow = ({ frames, index }: ReturnType<typeof offer>) => {
    const nothing = (): void => {};
    let isRefused = false;
    const commits: EpochCommit[] = [];
    const follower = new Follower({
      ...{ keys, epochs: { epoch: signers.epoch, epochOf }, history: { index }, sources: () => [0] },
      ...{ send: nothing, trace: nothing, verified: nothing, misbehaved: () => (isRefused = true) },
    } as never);
    follower.add = (added) => void commits.push(...added);
    follower.run(0, Number.POSITIVE_INFINITY);
    for (const frame of frames) follower.received(0, decodeFrame(frame) as never, 0);
    if (isRefused) return undefined;
    return commits.map(({ blocks, skips, stateDigest = "", ...commit }) => ({
      ...commit,
      stateDigest,
      skips: skips.map(({ isRest, place }) => [place, isRest]),
      blocks: blocks.map(({ aheadMs, author, commands, payload, round, time }) => [
        author,
        round,
        time,
        aheadMs,
        commands,
        payload,
      ]),
    }));
  };
  const large = (index: number, size: number) => claimed(index, index, { commits: [commitBytes(index, size)] });
  const one = (options: Parameters<typeof claimed>[2]) => offer(1, [claimed(2, 2, options)]);
  const rows: Row<ReturnType<typeof offer>>[] = [
    ["an offer of the next commit", one({})],
    ["claims that overlap, and end in two epochs", offer(1, [claimed(1, 3), claimed(3, EPOCH_END), claimed(6, 6)])],
    ["a claim that leaves a commit out", offer(1, [claimed(3, 3)]), "range of a claim"],
    ["a further claim that leaves a commit out", offer(1, [claimed(2, 2), claimed(4, 4)]), "range of a claim"],
    ["a claim without a new commit", offer(2, [claimed(2, 2)]), "range of a claim"],
    ["a claim from commit 0 on", offer(1, [claimed(0, 2)]), "range of a claim"],
    ["a claim with f stake", one({ numbers: [0] }), "stake of a claim"],
    ["a claim that needs a former member", one({ numbers: [0, 3] }), "stake of a claim"],
    ["a claim that needs a signer twice", one({ numbers: [0], change: repeating }), "stake of a claim"],
    ["a claim with a false signature of a former member", one({ change: (all) => forging(all, 3) })],
    ["a claim with a needless false signature", one({ change: (all) => forging(all, 2) }), "signature"],
    ["a claim that is signed for another epoch", one({ epoch: 1 }), "signature"],
    ["a commit with another index", one({ commits: [commitBytes(3)] }), "index of a commit"],
    ["a byte after the commits of a claim", one({ extra: 1 }), "no trailing bytes"],
    ["an altered commit", offer(1, [{ ...claimed(2, 2), data: commitBytes(2).with(-1, 0) }]), "digest of a claim"],
    ["a piece below 256 KiB", offer(1, [large(2, PIECE_BYTES)], PIECE_BYTES - 1), "piece size"],
    ["2 MiB before the last claim", offer(1, [large(2, 2 ** 20), large(3, 2 ** 20), claimed(4, 4)])],
    [
      "more than 2 MiB before the last claim",
      offer(1, [large(2, 2 ** 20), large(3, 2 ** 20 + 1), claimed(4, 4)]),
      "offer size",
    ],
  ];
  return { graph, cases: casesOf("offer", graph.name, follow, rows) };
}
