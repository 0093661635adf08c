// Copies the events of contracts to streams. The ledger never depends on a stream: an entry that cannot be added is lost, and the
// reader finds a gap in the field `sequence`.
import {
  type Arguments,
  array,
  ByteMap,
  type ByteString,
  bulk,
  type CommandContext,
  integer,
  OK,
  type Owner,
  packOwner,
  type Reply,
  rangedInteger,
  sized,
  syntaxError,
  Unpacker,
  unpackOwner,
  varint,
  word,
} from "@quorate/machine";
import type { StoredLog, StoredTransaction } from "./blocks.ts";
import { hexOf, packHex } from "./encoding.ts";
import { errors } from "./errors.ts";
import { FOLLOW_COUNT, FOLLOWS, type Ledger } from "./ledger.ts";
import { addressParameter, hashParameter } from "./parameters.ts";

const FOLLOWS_MAX = 1024;
const PER_ADDRESS_MAX = 16;
const LENGTH_DEFAULT = 100_000;
/** The entries of one block. An entry counts as its data and `ENTRY_BYTES`. */
const BLOCK_BYTES_MAX = 8 * 1024 * 1024;
const ENTRY_BYTES = 512;

interface Follow {
  /** Empty: all events. */
  readonly topic: ByteString;
  readonly stream: ByteString;
  readonly length: number;
  /** The number of matching events so far. */
  sequence: number;
  readonly owner: Owner;
}

function unpackFollows(record: ByteString): Follow[] {
  const follows: Follow[] = [];
  for (const from = new Unpacker(record); !from.done; ) {
    const [topic, stream] = [from.sized(), from.sized()];
    const owner = unpackOwner(from);
    follows.push({ topic, stream, owner, length: from.varint(), sequence: from.varint() });
  }
  return follows;
}

function packFollows(follows: readonly Follow[]): ByteString {
  return follows
    .map(({ length, owner, sequence, stream, topic }) => {
      return sized(topic) + sized(stream) + packOwner(owner) + varint(length) + varint(sequence);
    })
    .join("");
}

/** Replaces the follow that the arguments name by the result of `change`. Returns whether the follow existed. */
function edit(
  ledger: Ledger,
  [address, name, stream = ""]: Arguments,
  change: (kept: Pick<Follow, "topic" | "stream" | "sequence">) => Follow[],
): boolean {
  const key = FOLLOWS + packHex(addressParameter(address, "address"));
  const topic = name === "*" ? "" : hashParameter(name, "topic");
  const before = unpackFollows(ledger.get(key));
  const old = before.find((each) => each.topic === topic && each.stream === stream);
  const after = [...before.filter((each) => each !== old), ...change(old ?? { topic, stream, sequence: 0 })];
  const count = Number(ledger.get(FOLLOW_COUNT)) + after.length - before.length;
  if (count > FOLLOWS_MAX || after.length > PER_ADDRESS_MAX) throw errors.tooManyFollows(FOLLOWS_MAX, PER_ADDRESS_MAX);
  ledger.set(key, packFollows(after));
  ledger.set(FOLLOW_COUNT, count === 0 ? "" : String(count));
  return old !== undefined;
}

export function follow(ledger: Ledger, args: Arguments): Reply {
  const [, , stream = "", option, count = String(LENGTH_DEFAULT)] = args;
  if (args.length !== 3 && (args.length !== 5 || word(option) !== "maxlen")) throw syntaxError();
  const length = rangedInteger(count, 1, 2 ** 40, () => errors.invalidArgument("MAXLEN must be a positive integer"));
  const { context } = ledger;
  context.check(appendTo(stream));
  const owner = context.state.owners.of(context.user);
  edit(ledger, args, (kept) => [{ ...kept, length, owner }]);
  return OK;
}

const appendTo = (stream: ByteString): Arguments => ["XADD", stream, "*", "field", "value"];

/** The hook has all permissions. So it checks those of the owner, by the rules for timers. */
function isPermitted(
  { commands, state }: CommandContext,
  { owner, stream }: Follow,
  step: (count: number) => void,
): boolean {
  const user = state.owners.userOf(owner);
  const permissions = user === "" ? undefined : state.users.permissionsOf(user);
  return permissions?.denialOf(commands.get("xadd")!, appendTo(stream), { step }) === undefined;
}

export function unfollow(ledger: Ledger, args: Arguments): Reply {
  return integer(edit(ledger, args, () => []) ? 1 : 0);
}

export function listFollows(ledger: Ledger): Reply {
  return array(
    ledger.records
      .range({ from: FOLLOWS, to: "g", limit: FOLLOWS_MAX })
      .flatMap(([key, record]) =>
        unpackFollows(record).map(({ topic, stream, sequence }) =>
          array([bulk(hexOf(key.slice(1))), bulk(topic === "" ? "*" : hexOf(topic)), bulk(stream), integer(sequence)]),
        ),
      ),
  );
}

/** A transaction has paid for one copy of each event. Further copies use the allowance that the timers use too. */
export function copyEvents(ledger: Ledger, block: number, transactions: readonly StoredTransaction[]): void {
  const { author, state, time } = ledger.context;
  const { allowances, budget } = state;
  const hasSteps = allowances.readyAt(author) <= time;
  let unpaidSteps = 0;
  const countUnpaid = (steps: number): void => void (unpaidSteps += steps);
  const byAddress = new ByteMap<Follow[]>();
  const permitted = new Map<Follow, boolean>();
  let bytesLeft = BLOCK_BYTES_MAX;
  for (const { hash, firstLog, logs } of transactions)
    for (const [at, log] of logs.entries()) {
      let follows = byAddress.get(log.address);
      if (follows === undefined)
        byAddress.set(log.address, (follows = unpackFollows(ledger.get(FOLLOWS + log.address))));
      let copies = 0;
      for (const each of follows) {
        if (each.topic !== "" && each.topic !== log.topics[0]) continue;
        each.sequence++;
        if (!permitted.has(each)) permitted.set(each, isPermitted(ledger.context, each, countUnpaid));
        if (!permitted.get(each)) continue;
        const isPaid = copies++ === 0;
        if (!(isPaid || hasSteps) || (bytesLeft -= ENTRY_BYTES + 2 * log.data.length) < 0) continue;
        const place = ["sequence", each.sequence, "block", block, "index", firstLog + at, "transaction", hexOf(hash)];
        const { stepsUsed } = budget;
        ledger.context.call(
          ["XADD", each.stream, "MAXLEN", "~", each.length, "*", ...place, ...fieldsOf(log)].map(String),
        );
        if (!isPaid) unpaidSteps += budget.stepsUsed - stepsUsed;
      }
    }
  allowances.spend(author, unpaidSteps);
  for (const [address, follows] of byAddress)
    if (follows.length > 0) ledger.set(FOLLOWS + address, packFollows(follows));
}

function fieldsOf({ address, topics, data }: StoredLog): readonly string[] {
  return ["address", hexOf(address), "topics", topics.map(hexOf).join(","), "data", hexOf(data)];
}
