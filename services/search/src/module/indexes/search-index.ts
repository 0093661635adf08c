// One index: a projection of the kernel with these records, and those of lists.ts.
//
//   a              the aliases
//   d              the arguments that define the index
//   s              the status
//   k key          the document of a key: its id, and its entries in the lists
//   x time id      a document that expires, or loses a field, at this time
import {
  type Arguments,
  ByteMap,
  type ByteString,
  type KeyEntry,
  type Projection,
  type ProjectionRecords,
  packList,
  pagesOf,
  readU48,
  type State,
  sized,
  Unpacker,
  u48,
  varint,
} from "@quorate/machine";
import { type Entries, entriesOf, failure, LIST, NO_ENTRIES } from "./entries.ts";
import { Lists } from "./lists.ts";
import { parseSchema, type Schema } from "./schema.ts";
import { Source } from "./source.ts";

const COUNTS = ["lastId", "indexed", "failed", "filtered", "length", "entries", "scan"] as const;

/**
 * `length` and `entries` are sums over all documents. `scan` is 0 when the index covers the keys that existed before it;
 * otherwise it is the cursor of their scan, plus 1. `lastFailure` has the form of a payload of the failures.
 */
export type Status = Record<(typeof COUNTS)[number], number> & { lastFailure: ByteString };

interface StoredDocument extends Omit<Entries, "lists"> {
  readonly id: number;
  /** 0: none. */
  readonly deadline: number;
  /** A long payload is only in its list, and undefined here. */
  readonly lists: ByteMap<ByteString | undefined>;
}

const KINDS = ["indexed", "failed", "filtered"] as const;
const KEPT_PAYLOAD_BYTES = 64;
/** About what the records of one changed entry cost. */
const ENTRY_STEPS = 40;
const SCHEMAS_MAX = 512;

/** By the record of their definition. A command costs the same steps with and without this cache. */
const schemas = new ByteMap<Schema>();

export class SearchIndex {
  readonly state: State;
  readonly projection: Projection;
  readonly lists: Lists;
  readonly #records: ProjectionRecords;
  #schema: Schema | undefined;

  constructor(state: State, projection: Projection) {
    this.state = state;
    this.projection = projection;
    this.#records = state.projections.open(projection);
    this.lists = new Lists(this.#records, state.budget);
  }

  get definition(): Arguments {
    return new Unpacker(this.#records.get("d")!).list();
  }

  set definition(args: Arguments) {
    this.#schema = undefined;
    this.#save("d", packList(args));
  }

  get schema(): Schema {
    if (this.#schema !== undefined) return this.#schema;
    const record = this.#records.get("d")!;
    this.state.budget.step(record.length >>> 3);
    this.#schema = schemas.get(record);
    if (this.#schema !== undefined) return this.#schema;
    if (schemas.size === SCHEMAS_MAX) schemas.clear();
    schemas.set(record, (this.#schema = parseSchema(new Unpacker(record).list())));
    return this.#schema;
  }

  get aliases(): Arguments {
    return new Unpacker(this.#records.get("a") ?? "\0").list();
  }

  set aliases(names: Arguments) {
    this.#save("a", packList(names));
  }

  get status(): Status {
    const from = new Unpacker(this.#records.get("s") ?? "\0".repeat(COUNTS.length));
    const status = {} as Status;
    for (const name of COUNTS) status[name] = from.varint();
    status.lastFailure = from.rest();
    return status;
  }

  set status(status: Status) {
    this.#save("s", COUNTS.map((name) => varint(status[name])).join("") + status.lastFailure);
  }

  get bytes(): number {
    return this.#records.bytes;
  }

  #save(key: ByteString, record: ByteString): void {
    this.#records.set(key, record);
    this.#records.save();
  }

  /** Makes the index agree with a key; `entry` is undefined if the key is gone. Returns the work in steps. */
  update(key: ByteString, entry: KeyEntry | undefined, isTooLarge = false): number {
    if (entry === undefined) return this.#replace(key, undefined, 0, 0);
    let work = 0;
    const step = (count = 1): void => {
      work += count;
      this.state.budget.step(count);
    };
    const source = new Source(this.state, entry, { step });
    const entries = isTooLarge ? failure(key, "size") : entriesOf(this.schema, key, source, { step });
    return work + this.#replace(key, entries, entry.expireAt, source.nextFieldExpiry);
  }

  #replace(key: ByteString, entries: Entries | undefined, expireAt: number, fieldExpiry: number): number {
    const before = this.#document(key);
    if (before === undefined && entries === undefined) return 1;
    const { status } = this;
    const id = before?.id ?? ++status.lastId;
    const { lists } = entries ?? NO_ENTRIES;
    let work = ENTRY_STEPS + lists.size + (before === undefined ? 0 : before.lists.size + (before.length >>> 4));
    this.state.budget.step(work - ENTRY_STEPS);
    const change = (name: ByteString, payload: ByteString | undefined): void => {
      work += ENTRY_STEPS + ((payload?.length ?? 0) >>> 7);
      this.lists.set(name, id, payload);
    };
    for (const name of before?.lists.keys() ?? []) if (!lists.has(name)) change(name, undefined);
    for (const [name, payload] of lists) if (before?.lists.get(name) !== payload) change(name, payload);
    count(status, before, -1);
    count(status, entries, 1);
    status.lastFailure = lists.get(LIST.failures) ?? status.lastFailure;

    const isFieldFirst = fieldExpiry !== 0 && (expireAt === 0 || fieldExpiry < expireAt);
    const deadline = isFieldFirst ? fieldExpiry : expireAt;
    if (before !== undefined && before.deadline !== 0) this.#records.set(deadlineKey(before.deadline, id), undefined);
    if (deadline !== 0) {
      const isExact = !isFieldFirst && entries!.kind === "indexed";
      this.#records.set(deadlineKey(deadline, id), isExact ? `k${varint(entries!.length)}` : `r${key}`);
    }
    this.#records.set(`k${key}`, entries && packDocument({ ...entries, id, deadline }));
    this.status = status;
    return work;
  }

  /** The keys that the index contains, and those that do not fit its schema. */
  *keys(): Generator<ByteString> {
    for (const page of pagesOf(this.#records, "k", "l"))
      for (const [name, record] of page) {
        const from = new Unpacker(record);
        from.varint();
        if (KINDS[from.varint()] !== "filtered") yield name.slice(1);
      }
  }

  idOf(key: ByteString): number | undefined {
    const record = this.#records.get(`k${key}`);
    return record === undefined ? undefined : new Unpacker(record).varint();
  }

  #document(key: ByteString): StoredDocument | undefined {
    const record = this.#records.get(`k${key}`);
    return record === undefined ? undefined : unpackDocument(record);
  }

  /**
   * A commit removes a limited number of expired keys and fields, so a search can meet the others. This function indexes the
   * hashes with such fields again. It returns the number of words of each expired document, by id.
   */
  expired(): ReadonlyMap<number, number> {
    const { keys, meta } = this.state;
    const future = deadlineKey(meta.time + 1, 0);
    const expired = new Map<number, number>();
    for (const page of pagesOf(this.#records, "x", future))
      for (const [name, record] of page) {
        if (record[0] === "k") expired.set(readU48(name, 7), new Unpacker(record, 1).varint());
        else this.update(record.slice(1), keys.read(record.slice(1)));
      }
    const [next] = this.#records.range({ from: future, to: "y", limit: 1 });
    if (next !== undefined) keys.checkDeadline(readU48(next[0], 1));
    return expired;
  }
}

const deadlineKey = (at: number, id: number): ByteString => `x${u48(at)}${u48(id)}`;

function count(status: Status, document: Entries | StoredDocument | undefined, sign: 1 | -1): void {
  if (document === undefined) return;
  status[document.kind] += sign;
  status.length += sign * document.length;
  status.entries += sign * document.lists.size;
}

function packDocument({
  id,
  kind,
  length,
  deadline,
  lists,
}: Entries & Pick<StoredDocument, "id" | "deadline">): ByteString {
  const parts = [id, KINDS.indexOf(kind), length, deadline].map(varint);
  for (const [name, payload] of lists)
    parts.push(sized(name), payload.length > KEPT_PAYLOAD_BYTES ? "\0" : sized(`=${payload}`));
  return parts.join("");
}

function unpackDocument(record: ByteString): StoredDocument {
  const from = new Unpacker(record);
  const [id, kind, length, deadline] = [from.varint(), KINDS[from.varint()]!, from.varint(), from.varint()];
  const lists = new ByteMap<ByteString | undefined>();
  while (!from.done) {
    const [name, kept] = [from.sized(), from.sized()];
    lists.set(name, kept === "" ? undefined : kept.slice(1));
  }
  return { id, kind, length, deadline, lists };
}
