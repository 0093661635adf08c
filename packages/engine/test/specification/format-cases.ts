// The cases for the genesis, for committees, for commands, and for the frames that only the transport reads.
import {
  type Command,
  ConfigurationError,
  concatBytes,
  createCommittee,
  decodeCommand,
  encodeCommand,
  encodeUtf8,
  FORMAT_VERSION,
  fromHex,
  type Genesis,
  genesisHash,
  isRejection,
  toHex,
  unsignedCommand,
  userCommandStatement,
  WORDS_MAX,
  Writer,
} from "@quorate/core";
import type { Case } from "@quorate/test-kit/specification";
import { CertificateForm } from "../../src/dag/certificate.ts";
import { casesOf, inHex } from "./cases.ts";
import type { Graph } from "./graphs.ts";
import { FIRST_TIME, genesisFile, PUBLIC_KEYS, sha256, signAs } from "./signers.ts";

/** Joins fields. A number is a varint, and a string is ASCII. */
function bytesOf(...fields: readonly (number | string | Uint8Array)[]): Uint8Array {
  const writer = new Writer(128);
  for (const field of fields)
    if (typeof field === "number") writer.varint(field);
    else writer.raw(typeof field === "string" ? encodeUtf8(field) : field);
  return writer.finish();
}

function genesisCases({ signers }: Graph): Case[] {
  const files: Record<string, Genesis> = {
    "a genesis without optional keys": signers.genesis,
    "a genesis with all keys": {
      ...signers.genesis,
      window: 4,
      operators: { keys: PUBLIC_KEYS.slice(7).map(toHex), threshold: 1 },
      initialState: "ab".repeat(32),
      restoredAt: FIRST_TIME,
      restoredFrom: "cd".repeat(16),
      services: { ledger: { chainId: 7 } },
      users: [["zoë", "KEY", toHex(PUBLIC_KEYS[6]!), "+@all", '~"a b"\n']],
    },
  };
  return Object.entries(files).map(([name, genesis]) => ({
    ...{ type: "genesis", name },
    ...{ input: genesisFile(genesis), value: toHex(genesisHash(genesis, { hash: sha256 })) },
  }));
}

function committeeCases(): Case[] {
  const of = (stakes: number | readonly number[], c = 0, f = 0, K = 1) => ({
    stakes: typeof stakes === "number" ? Array.from({ length: stakes }, () => 1) : stakes,
    ...{ c, f, K },
  });
  const thresholdsOf = ({ c, f, K, stakes }: ReturnType<typeof of>) => {
    const members = stakes.map((stake, number) => ({ name: `r${number}`, stake, publicKey: new Uint8Array(0) }));
    try {
      const { link, quorum, skip } = createCommittee({
        members,
        fault: { crash: c, byzantine: f },
        window: K,
      }).thresholds;
      return { quorum, skip, link, digestsMax: new CertificateForm(members.length).blocksMax };
    } catch (error) {
      if (error instanceof ConfigurationError) return undefined;
      throw error;
    }
  };
  return casesOf("committee", undefined, thresholdsOf, [
    ["one member", of(1)],
    ["100 members", of(100, 10, 20)],
    ["101 members", of(101), "number of members"],
    ...[64, 71].map(
      (members) => [`${members} members, whose certificates reach their size limit`, of(members, 0, 1)] as const,
    ),
    ["a member without stake", of([1, 0]), "stake of a member"],
    ["the least stake for the bounds", of([6, 7], 3, 2)],
    ["too little stake for the bounds", of([6, 6], 3, 2), "total stake"],
    ["a total stake of 2^31 - 1", of([2 ** 30, 2 ** 30 - 1])],
    ["a total stake of 2^31", of([2 ** 30, 2 ** 30]), "total stake"],
    ["a window of 0", of(3, 1, 0, 0), "window range"],
    ["a window of 32 with 16 members", of(16, 1, 0, 32)],
    ["a window of 33", of(3, 1, 0, 33), "window range"],
    ["a window with 17 members", of(17, 1, 0, 2), "committee of a window"],
    ["a window in Byzantine mode", of(4, 0, 1, 2), "committee of a window"],
  ]);
}

function commandCases({ name, signers }: Graph): Case[] {
  const statementOf = (command: Command) => userCommandStatement(toHex(signers.genesisHash), unsignedCommand(command));
  const plain = {
    words: ["SET", "k", ""].map(encodeUtf8),
    notAfter: FIRST_TIME,
    user: "",
    session: undefined,
    clientSignature: undefined,
  };
  const session = { id: "s", sequence: 200, acknowledgedUpTo: 199 };
  const stamp = { usersRevision: 100, isConfirmed: true };
  const signed = (command: Command) => encodeCommand({ ...command, clientSignature: signAs(6, statementOf(command)) });
  const decode = (bytes: Uint8Array) => {
    const command = decodeCommand(bytes);
    if (isRejection(command)) return undefined;
    const { clientSignature, notAfter, session, stamp, user, words } = command;
    return {
      latestTime: notAfter,
      ...(stamp && { stamp: 2 * stamp.usersRevision + Number(stamp.isConfirmed) }),
      ...(session && { session: [encodeUtf8(session.id), session.sequence, session.acknowledgedUpTo] }),
      ...(session?.order && { order: [session.order.generation, session.order.after] }),
      ...(user !== "" && { user: encodeUtf8(user) }),
      ...(clientSignature && { signature: clientSignature, signedText: statementOf(command) }),
      words,
    };
  };
  const ping = [1, 4, "PING"];
  return casesOf("command", name, decode, [
    ["a command without flags", encodeCommand(plain)],
    ["a command with a stamp", encodeCommand({ ...plain, stamp })],
    ["a command with a session", encodeCommand({ ...plain, session })],
    ["a signed command without a stamp", signed({ ...plain, user: "zoë" })],
    [
      "a command with all flags",
      signed({ ...plain, stamp, user: "ann", session: { ...session, order: { generation: 3, after: 198 } } }),
    ],
    ...[0, 48, 80].map(
      (first) => [`a command that begins with ${first}`, bytesOf(first, 0, ...ping), "flags of a command"] as const,
    ),
    ["an order without a session", bytesOf(Uint8Array.of(16 + 128), 0, ...ping), "order needs a session"],
    ["a user of 128 bytes", encodeCommand({ ...plain, user: "\0".repeat(128) })],
    ["a user of 129 bytes", bytesOf(16 + 2, 0, 129, new Uint8Array(129), ...ping), "name size"],
    ["a session id of 129 bytes", bytesOf(16 + 1, 0, 129, new Uint8Array(129), 1, 0, ...ping), "name size"],
    ["a user that is not UTF-8", bytesOf(16 + 2, 0, 1, Uint8Array.of(255), ...ping), "name in UTF-8"],
    ["an empty user", bytesOf(16 + 2, 0, 0, ...ping), "user is not empty"],
    ["a command without words", bytesOf(16, 0, 0), "a word"],
    ["a command with one word too many", bytesOf(16, 0, WORDS_MAX + 1, new Uint8Array(WORDS_MAX + 1)), "field range"],
    ["a byte after a command", bytesOf(16, 0, ...ping, 0), "no trailing bytes"],
  ]);
}

/** The engine has no transport. So these cases state their values, and `packages/replica/test/transport/vectors.test.ts` checks them. */
function linkCases({ name: graph, signers }: Graph): Case[] {
  const fields = {
    magic: "quorate peer",
    version: 1,
    kind: 0,
    format: FORMAT_VERSION,
    id: fromHex(signers.genesis.clusterId),
    G: signers.genesisHash,
  };
  const hello = (changes: Partial<typeof fields> = {}, bulk = false, lanes = 0): Uint8Array => {
    const { G, format, id, kind, magic, version } = { ...fields, ...changes };
    return bytesOf(magic, version, Uint8Array.of(kind), format, id, G, Number(bulk), 70_000, 200, lanes);
  };
  const value = { bulk: false, start: 70_000, attempt: 200, lanes: 0 };
  const padded = (size: number) => concatBytes([hello(), new Uint8Array(size - hello().length)]);
  const refusal = (reason: number) => bytesOf("quorate peer", 1, Uint8Array.of(reason));
  const frame = (size: number) => new Uint8Array(size).with(0, 1);
  const stated = (
    type: string,
    rows: readonly (readonly [name: string, input: Uint8Array, result: string | object])[],
  ) =>
    rows.map(([name, input, result]) => ({
      ...{ type, name, graph, input: toHex(input) },
      ...(typeof result === "string" ? { breaks: result } : { value: inHex(result) }),
    }));
  return [
    ...stated("hello", [
      ["a hello", hello(), value],
      ["an answer for bulk data that wants lanes", hello({}, true, 2), { ...value, bulk: true, lanes: 2 }],
      ["the hello of a lane", hello({}, false, 3), { ...value, lanes: 3 }],
      ["a hello of 512 bytes", padded(512), value],
      ["a hello of 513 bytes", padded(513), "size of the first frame"],
      ["a hello with another text", hello({ magic: "quorate Peer" }), "start of a hello"],
      ["a hello of the version 2", hello({ version: 2 }), "start of a hello"],
      ["a hello with another format version", hello({ format: FORMAT_VERSION + 1 }), "format version"],
      ["a hello with another cluster id", hello({ id: new Uint8Array(16) }), "cluster id"],
      ["a hello with another genesis", hello({ G: new Uint8Array(32) }), "hash of the genesis"],
      ["a refusal with the reason 1", refusal(1), { refusal: 1 }],
      ["a refusal with the reason 253", refusal(253), { refusal: 253 }],
      ["an inquiry in place of a hello", hello({ kind: 254 }), "no inquiry"],
    ]),
    ...stated("copy", [
      ["a copy without frames", bytesOf(300), { time: 300, frames: [] }],
      [
        "a copy of two frames",
        bytesOf(300, 0, 2, frame(2), 1, 3, frame(3)),
        {
          time: 300,
          frames: [
            [0, frame(2)],
            [1, frame(3)],
          ],
        },
      ],
      ["a copy of 1,300 bytes", bytesOf(300, 0, 1295, frame(1295)), { time: 300, frames: [[0, frame(1295)]] }],
      ["a copy of 1,301 bytes", bytesOf(300, 0, 1296, frame(1296)), "size of a copy"],
      ["a copy of an empty frame", bytesOf(300, 0, 0), "copied frame is not empty"],
    ]),
  ];
}

/** `graph` supplies the genesis for the cases that need one. */
export const formatCases = (graph: Graph): Case[] => [
  ...genesisCases(graph),
  ...committeeCases(),
  ...commandCases(graph),
  ...linkCases(graph),
];
