// Compares all keys and functions of a Redis server with those of a cluster. It only reads, and needs memory for one page of each key.
//
// The result is exact if no client writes. Otherwise a key counts as different only if it stays the same on both sides, and
// different between them, over several reads.

import { createHash } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import {
  type ByteString,
  byteString,
  CommandError,
  DATABASES,
  parseDouble,
  parseUntrustedJson,
  quote,
} from "@quorate/machine";
import { databasesOf, expiryOf, forEachKey, librariesOf, placeOf, READERS } from "../client/read-value.ts";
import { RespClient, RespError, type Servers } from "../client/resp-client.ts";
import { ForwardError } from "../forward/sides.ts";
import { unpackSketch } from "../module/commands/hyperloglog.ts";
import { isBookkeeping } from "../module/feeds/format.ts";
import { parsePosition } from "./follow-target.ts";
import type { Place } from "./primary-link.ts";

export interface VerifyOptions {
  readonly source: Servers & { readonly database: number | undefined };
  readonly target: Servers;
  readonly match: ByteString | undefined;
  /** Whether an import may be running that has not yet applied the last writes of the source. */
  readonly mayLag: boolean;
  /** Called for each of the first differences. */
  readonly report: (difference: string) => void;
}

export interface VerifyCounts {
  equal: number;
  different: number;
  /** The number of keys that changed too often to be compared. */
  changing: number;
}

const WORKERS = 128;
const SUSPECTS_MAX = 10_000;
const DIFFERENCES_SHOWN = 100;
const READS = 5;
const RETRIES = 10;
const REREAD_MS = 100;
const CATCH_UP_MS = 60_000;
/** The difference of two expiries that counts as none if one is computed from a remaining time. */
const INEXACT_MS = 1000;

/** Compares both sides, and updates `counts` while it runs. */
export async function verify(options: VerifyOptions, counts: VerifyCounts): Promise<void> {
  using source = await RespClient.connectAny(options.source);
  using target = await RespClient.connectAny(options.target);
  target.retries = RETRIES;
  await new Comparison(source, target, options, counts).run();
}

class Comparison {
  readonly #source: RespClient;
  readonly #target: RespClient;
  readonly #options: VerifyOptions;
  readonly #counts: VerifyCounts;
  #database = 0;
  /** The keys that have differed at the first read. */
  #suspects: ByteString[] = [];

  constructor(source: RespClient, target: RespClient, options: VerifyOptions, counts: VerifyCounts) {
    this.#source = source;
    this.#target = target;
    this.#options = options;
    this.#counts = counts;
  }

  async run(): Promise<void> {
    const sides = [this.#source, this.#target];
    const { match, source } = this.#options;
    if (match === undefined && source.database === undefined) {
      const [theirs, ours] = await Promise.all(sides.map(async (side) => (await librariesOf(side)).toSorted()));
      if (JSON.stringify(theirs) !== JSON.stringify(ours)) this.#differs("the functions differ");
    }
    const found = await Promise.all(sides.map((side) => databasesOf(side, source.database)));
    for (const database of new Set(
      found
        .flat()
        .filter(({ keys }) => keys > 0)
        .map((each) => each.database),
    )) {
      if (database >= DATABASES) this.#differs(`the cluster lacks database ${database}`);
      else await this.#compareDatabase(database);
    }
  }

  async #compareDatabase(database: number): Promise<void> {
    const source = this.#source;
    const target = this.#target;
    const { match } = this.#options;
    this.#database = database;
    await target.run("SELECT", String(database));
    // A Redis cluster has only database 0, and may refuse to select it.
    if ((await source.send(["SELECT", String(database)])) instanceof RespError && database !== 0)
      return this.#differs(`Redis lacks database ${database}`);
    await forEachKey(source, match, WORKERS, async (key) => {
      if (isBookkeeping(key)) return;
      if (isEqual(await this.#read(key))) this.#counts.equal++;
      else await this.#suspect(key);
    });
    await forEachKey(target, match, WORKERS, async (key) => {
      if (isBookkeeping(key) || (await source.run("EXISTS", key)) === 1) return;
      // Redis cannot have the other types, such as locks.
      if (String(await target.run("TYPE", key)) in READERS) await this.#suspect(key);
    });
    await this.#recheck();
  }

  #read(key: ByteString): Promise<Pair> {
    return Promise.all([summaryOf(this.#source, key), summaryOf(this.#target, key)]);
  }

  async #suspect(key: ByteString): Promise<void> {
    if (this.#suspects.push(key) >= SUSPECTS_MAX) await this.#recheck();
  }

  async #recheck(): Promise<void> {
    let suspects = this.#suspects.splice(0).map((key) => ({ key, pairs: [] as Pair[] }));
    for (let read = 0; read < READS && suspects.length > 0; read++) {
      await this.#catchUp();
      for (let at = 0; at < suspects.length; at += WORKERS)
        await Promise.all(
          suspects.slice(at, at + WORKERS).map(async ({ key, pairs }) => pairs.push(await this.#read(key))),
        );
      this.#counts.equal += suspects.filter(
        ({ pairs }) => isEqual(pairs.at(-1)!) && pairs.at(-1)![0] !== MISSING,
      ).length;
      suspects = suspects.filter(({ pairs }) => !isEqual(pairs.at(-1)!));
    }
    for (const { key, pairs } of suspects) {
      const [theirs, ours] = pairs[0]!;
      if (pairs.every((pair) => isEqual([pair[0], theirs]) && isEqual([pair[1], ours])))
        this.#differs(`key ${quote(key)} in database ${this.#database} ${differenceOf(theirs, ours)}`);
      else this.#counts.changing++;
    }
  }

  /** Waits a moment. If an import follows the source, it also waits until the cluster has the source's current writes. */
  async #catchUp(): Promise<void> {
    await pause(REREAD_MS);
    if (!this.#options.mayLag) return;
    const end = performance.now() + CATCH_UP_MS;
    let place: Place | undefined;
    for (; performance.now() < end; await pause(REREAD_MS)) {
      const position = parsePosition(String(await this.#target.send(["IMPORT.POSITION"])));
      if (position === undefined || "copied" in position) return;
      place ??= await placeOf(this.#source);
      if (position.id !== place.id || position.offset >= place.offset) return;
    }
    throw new ForwardError(
      `the import has not caught up in ${CATCH_UP_MS / 1000} s; check that it runs, and compare again`,
    );
  }

  #differs(difference: string): void {
    if (this.#counts.different++ < DIFFERENCES_SHOWN) this.#options.report(difference);
  }
}

interface Summary {
  readonly type: string;
  /** A hash of all that the import copies of the value. */
  readonly content: string;
  readonly at: number;
  readonly isExact: boolean;
}

/** A key in Redis and in the cluster. */
type Pair = readonly [theirs: Summary, ours: Summary];

const MISSING: Summary = { type: "none", content: "", at: -2, isExact: true };

function differenceOf(theirs: Summary, ours: Summary): string | undefined {
  if (theirs.type !== ours.type) {
    if (ours === MISSING || theirs === MISSING) return `is missing in ${ours === MISSING ? "the cluster" : "Redis"}`;
    return `is a ${theirs.type} in Redis, and a ${ours.type} in the cluster`;
  }
  if (theirs.content !== ours.content) return "has different values";
  const slack = theirs.isExact && ours.isExact ? 0 : INEXACT_MS;
  return Math.abs(theirs.at - ours.at) > slack ? "has different expiry times" : undefined;
}

const isEqual = ([theirs, ours]: Pair): boolean => differenceOf(theirs, ours) === undefined;

/** In import mode, the cluster shows the keys and fields that have expired. They count as missing. */
const hasPassed = (at: number): boolean => at >= 0 && at <= Date.now();

async function summaryOf(client: RespClient, key: ByteString): Promise<Summary> {
  const [type, expiry] = await Promise.all([client.run("TYPE", key).then(String), expiryOf(client, key)]);
  if (type === "none" || expiry.at === -2 || hasPassed(expiry.at)) return MISSING;
  const content = new Content();
  try {
    for await (const step of READERS[type]?.(client, key) ?? []) content.add(step(""));
  } catch (error) {
    // The key was replaced or removed while it was read.
    if (!(error instanceof RespError && /^(WRONGTYPE|NOGROUP|ERR no such key)/.test(error.message))) throw error;
    return { ...expiry, type, content: String(Math.random()) };
  }
  return type === "hash" && content.isEmpty ? MISSING : { ...expiry, type, content: content.digest() };
}

/** Hashes the commands that would copy a value. The result depends neither on the encoding nor on the order of a scan. */
class Content {
  readonly #ordered = createHash("sha256");
  #sum = 0n;
  /** The fields of the last HSET, which a later command may show to have expired. */
  #fields = new Map<ByteString, ByteString>();

  get isEmpty(): boolean {
    return this.#sum === 0n;
  }

  digest(): string {
    return `${this.#ordered.digest("hex")} ${this.#sum}`;
  }

  add([command = "", ...args]: readonly ByteString[]): void {
    const elements = args.slice(1);
    if (command === "SET") this.#append([registersOf(elements[0]!) ?? elements[0]!]);
    else if (command === "JSON.SET") this.#append([JSON.stringify(parseUntrustedJson(elements[1]!))]);
    else if (command === "RPUSH") for (const element of elements) this.#append([element]);
    else if (command === "SADD") for (const member of elements) this.#include([member]);
    else if (command === "ZADD")
      for (let at = 0; at < elements.length; at += 2)
        this.#include([String(parseDouble(elements[at]!)), elements[at + 1]!]);
    else if (command.startsWith("H")) this.#addToHash(command, elements);
    else this.#addToStream(command, args);
  }

  #addToHash(command: string, args: readonly ByteString[]): void {
    const last = args.at(-1)!;
    if (command === "HSET") {
      this.#fields = new Map();
      for (let at = 0; at < args.length; at += 2) this.#fields.set(args[at]!, args[at + 1]!);
      for (const field of this.#fields) this.#include(field);
    } else if (command === "HDEL" || hasPassed(Number(args[0]))) this.#include([last, this.#fields.get(last)!], -1n);
    else this.#include(["expiry", last, args[0]!]);
  }

  /** Leaves out what differs even between Redis and its own replicas: idle times, counters, and consumers without entries. */
  #addToStream(command: string, args: readonly ByteString[]): void {
    if (command === "XADD") this.#append(args);
    else if (command === "XSETID") this.#append(args.slice(0, 2));
    else if (command === "XCLAIM") this.#include(args.toSpliced(5, 2));
    else if (args[0] === "CREATE") this.#include(args.slice(0, 4));
  }

  #append(words: readonly ByteString[]): void {
    this.#ordered.update(framed(words), "latin1");
  }

  #include(words: readonly ByteString[], sign = 1n): void {
    this.#sum += sign * createHash("sha256").update(framed(words), "latin1").digest().readBigUInt64LE();
  }
}

const framed = (words: readonly ByteString[]): ByteString =>
  `${words.map(({ length }) => length).join()}:${words.join("")}`;

/** Returns the registers of a HyperLogLog, which has several encodings and a cached count. Returns undefined for another string. */
function registersOf(value: ByteString): ByteString | undefined {
  try {
    return value.startsWith("HYLL") ? byteString(unpackSketch(value).registers) : undefined;
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}
