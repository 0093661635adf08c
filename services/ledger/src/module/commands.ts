// The definitions of the commands. This file loads no code of the EVM, because every replica imports it.
import { OPERATORS_PANEL } from "@quorate/core";
import {
  type Arguments,
  type CommandContext,
  type CommandDefinition,
  FIRST_KEY,
  type Module,
  NO_KEYS,
  type Reply,
} from "@quorate/machine";
import { errors } from "./errors.ts";

export const MODULE: Pick<Module, "name"> = { name: "ledger" };

/** The step limit for the execution of one transaction. A transaction that needs more steps fails as out of gas. */
export const EXECUTION_STEPS_MAX = 1_500_000;
/**
 * The maximum size of a raw transaction. If the setting `codeBytesMax` is above its default, this limit rises by the same amount.
 */
export const TRANSACTION_BYTES_MAX: number = 128 * 1024;

export type Verb =
  | "send"
  | "decode"
  | "call"
  | "balance"
  | "query"
  | "import"
  | "permit"
  | "follow"
  | "unfollow"
  | "follows"
  | "ready"
  | "attest";

const FIRST = "0xf39fd6e51aad88f6f4ce6ab8827279cfffb92266";
const SECOND = "0x70997970c51812dc3a010c7d01b50e0d17dc79c8";
/**
 * A signed transaction for the documented examples, in hex. The account `FIRST` pays 5 wei to the account `SECOND`. The nonce is
 * 0, and the chain id is 1337.
 */
const PAYMENT =
  "0xf86180808252089470997970c51812dc3a010c7d01b50e0d17dc79c80580820a96a0d0708801f82104f084c0b1a0fc4ce8c4f58e3bc76b8a27446829c21911f336c9a045f025e3e710235cdddde2367bde6eb80f2b85abdb13c4940302deb97e30d543";
const PAYMENT_HASH = "0x552c09b6da639f810d613d3ab2d61f0edbd19e9d866143f7ec4967b51959eea9";
const FOLLOW = { run: `ETH.FOLLOW ${SECOND} * events`, reply: "OK" };

/**
 * The common fields in the definitions of the commands that replicas submit themselves. Such a command is authorized by the
 * replica's signature in it, no matter which member or user submits it.
 */
const OF_REPLICAS = {
  flags: ["write", "changes-no-keys", "no-multi", "overtakes", "self-signed"],
  keys: NO_KEYS,
} as const;
const NO_STAKE = `(error) ${errors.noStake.reply().text}`;

const DEFINITIONS: Readonly<Record<Verb, Omit<CommandDefinition, "run">>> = {
  send: {
    name: "ETH.SEND",
    arity: -2,
    flags: ["write", "grows", "changes-no-keys", "copyable"],
    // Any member can set `maxmemory`, and no member may stop the ledger.
    ignoresMemoryLimit: () => true,
    keys: NO_KEYS,
    targets: FIRST_KEY,
    // The steps beyond the execution pay for the records.
    stepsMax: EXECUTION_STEPS_MAX + 500_000,
    summary:
      "Runs a signed transaction, given as bytes or in hexadecimal. Returns its hash, its status (`success` or `failed`), sender, recipient and value. A transaction that has run before is an error. With `PARK`, its status is `known` instead, and a transaction with a later nonce waits with the status `parked`. With `NOFAIL`, a transaction that fails is an error, and uses neither gas nor its nonce.",
    syntax: "ETH.SEND transaction [PARK | NOFAIL]",
    examples: [
      {
        run: `ETH.SEND ${PAYMENT}`,
        reply: `1) "${PAYMENT_HASH}"\n2) "success"\n3) "${FIRST}"\n4) "${SECOND}"\n5) "5"`,
      },
      { run: `ETH.SEND ${PAYMENT}`, reply: "(error) ETH already known" },
    ],
  },
  decode: {
    name: "ETH.DECODE",
    arity: 2,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary:
      "Checks a signed transaction as `ETH.SEND` does, except for its nonce and its funds, and does not run it. Returns its hash, sender, recipient, value and call data. Hexadecimal digits are in lower case. The creation of a contract has the recipient null.",
    syntax: "ETH.DECODE transaction",
    examples: [
      { run: `ETH.DECODE ${PAYMENT}`, reply: `1) "${PAYMENT_HASH}"\n2) "${FIRST}"\n3) "${SECOND}"\n4) "5"\n5) "0x"` },
    ],
  },
  call: {
    name: "ETH.CALL",
    arity: -3,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary: "Calls a contract without changing the state. Returns the output in hexadecimal.",
    syntax: "ETH.CALL address data [FROM address]",
    examples: [{ run: "ETH.CALL 0x0000000000000000000000000000000000000004 0xc0ffee", reply: '"0xc0ffee"' }],
  },
  balance: {
    name: "ETH.BALANCE",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: NO_KEYS,
    summary: "Returns the balance of an account in wei, in decimal digits.",
    syntax: "ETH.BALANCE address",
    examples: [{ run: `ETH.BALANCE ${FIRST}`, reply: '"10000000000000000000000"' }],
  },
  query: {
    name: "ETH.QUERY",
    arity: -2,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary:
      "Runs a reading method of JSON-RPC on the finished blocks. The parameters and the result are JSON. A long result about one block comes in parts: the reply is then a part of the text and a cursor. Repeat the command with that cursor until the reply is only text.",
    syntax: "ETH.QUERY method [parameters [cursor]]",
    examples: [{ run: "ETH.QUERY eth_chainId []", reply: '"\\"0x539\\""' }],
  },
  import: {
    name: "ETH.IMPORT",
    arity: 3,
    flags: ["write", "grows", "changes-no-keys"],
    ignoresMemoryLimit: () => true,
    keys: NO_KEYS,
    stepsMax: 1_000_000,
    summary:
      "Adds the next chunk of a dump to the first state of a ledger with `importHash`. `link` is the hash of the later chunks. `quorate ledger import` sends this command.",
    syntax: "ETH.IMPORT chunk link",
    examples: [{ run: `ETH.IMPORT {} 0x${"0".repeat(64)}`, reply: `(error) ${errors.noImport.reply().text}` }],
  },
  permit: {
    name: "ETH.PERMIT",
    arity: 4,
    flags: ["write", "admin", "changes-no-keys"],
    keys: NO_KEYS,
    summary:
      "Admits or blocks an account as a sender or a deployer, whatever the lists of the genesis say. It runs only in an approved vote of the operators, and only in a ledger without stake.",
    syntax: "ETH.PERMIT address SEND | DEPLOY YES | NO",
    examples: [
      { run: `ETH.PERMIT ${SECOND} SEND NO`, reply: `(error) ${errors.permitNeedsVote.reply(OPERATORS_PANEL).text}` },
    ],
  },
  follow: {
    name: "ETH.FOLLOW",
    arity: -4,
    flags: ["write", "grows", "changes-no-keys"],
    keys: { first: 3, last: 3, step: 1 },
    summary:
      "Appends the events of a contract to a stream in database 0, in the commit of their block. `topic` is the first topic, or `*` for all events. The stream keeps about `count` entries (default: 100,000).",
    syntax: "ETH.FOLLOW address topic stream [MAXLEN count]",
    examples: [FOLLOW],
  },
  unfollow: {
    name: "ETH.UNFOLLOW",
    arity: 4,
    flags: ["write", "changes-no-keys"],
    keys: { first: 3, last: 3, step: 1 },
    summary: "Ends an `ETH.FOLLOW`. Returns 1 if it existed, otherwise 0.",
    syntax: "ETH.UNFOLLOW address topic stream",
    examples: [FOLLOW, { run: `ETH.UNFOLLOW ${SECOND} * events`, reply: "(integer) 1" }],
  },
  follows: {
    name: "ETH.FOLLOWS",
    arity: 1,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary:
      "Returns the address, topic, stream and last sequence number of each `ETH.FOLLOW` whose stream the user may access.",
    syntax: "ETH.FOLLOWS",
    examples: [
      FOLLOW,
      { run: "ETH.FOLLOWS", reply: `1) 1) "${SECOND}"\n   2) "*"\n   3) "events"\n   4) (integer) 0` },
    ],
  },
  ready: {
    ...OF_REPLICAS,
    name: "ETH.READY",
    arity: 7,
    summary:
      "Answers a call of the selection by stake: the replica runs and has caught up. It reveals its secret for the lottery, and commits to the next one. A replica writes and signs the command by itself.",
    isInternal: true,
    syntax: "ETH.READY replica call directory secret commitment signature",
    examples: [{ run: 'ETH.READY 0 1 "" 0x00 0x00 00', reply: NO_STAKE }],
  },
  attest: {
    ...OF_REPLICAS,
    name: "ETH.ATTEST",
    arity: 3,
    summary:
      "Attests the block that names the next committee. With more than two thirds of the stake, the next epoch begins. A member writes and signs the command by itself.",
    isInternal: true,
    syntax: "ETH.ATTEST replica signature",
    examples: [{ run: "ETH.ATTEST 0 0x00", reply: NO_STAKE }],
  },
};

export function moduleWith(
  run: (verb: Verb, context: CommandContext, args: Arguments) => Reply,
  hasLedger = true,
): Module {
  const commands = Object.entries(DEFINITIONS).map(([verb, definition]): CommandDefinition => {
    // Without a ledger, a copy has no effect. The flag would give the scripts of such a cluster unknown outcomes.
    const flags = definition.flags.filter((flag) => hasLedger || flag !== "copyable");
    return { ...definition, flags, run: (context, args) => run(verb as Verb, context, args) };
  });
  return { ...MODULE, families: [{ name: "eth", title: "Ledger", commands }] };
}

/** The module for clusters without a ledger. Each of its commands fails with an error. */
export const absentLedger: Module = moduleWith(() => {
  throw errors.noLedger();
}, false);
