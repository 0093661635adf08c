// The commands of feeds.
import {
  type Arguments,
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandFamily,
  type DerivedIndex,
  integer,
  type KeyAccess,
  type LocatedDerivedIndex,
  NO_KEYS,
  OK,
  type Reply,
  rangedInteger,
  syntaxError,
  userNameOf,
  utf8,
  word,
} from "@quorate/machine";
import { editStream } from "../commands/stream.ts";
import { errors } from "../errors.ts";
import {
  currentCapture,
  type Feed,
  feedOf,
  fullness,
  isFeed,
  isFull,
  isPermitted,
  MODULE,
  mayOwn,
  NONE_DEFERRED,
  packFeed,
  saveStream,
  streamOf,
  streamSize,
  updateFeed,
} from "./feed.ts";
import { COPY_SHARE, reset } from "./record.ts";

/** The maximum number of feeds in one database. */
const FEEDS_MAX = 16;
const NAME = /^[A-Za-z0-9._-]{1,64}$/;
const LIMIT_MAX = 2 ** 40;

type Options = Pick<Feed, "lengthMax" | "bytesMax" | "refuses" | "hasExpiries"> & { readonly prefix: ByteString };

const DEFAULTS: Options = {
  prefix: "",
  lengthMax: 1_000_000,
  bytesMax: 256 * 2 ** 20,
  refuses: false,
  hasExpiries: true,
};

function optionsOf({ config }: CommandContext, args: Arguments): Options {
  const options = { ...DEFAULTS };
  let hasPrefix = false;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    if (option === "nottl") {
      options.hasExpiries = false;
      continue;
    }
    const value = args[++at];
    if (value === undefined) throw syntaxError();
    if (option === "prefix" && !hasPrefix) [options.prefix, hasPrefix] = [value, true];
    else if (option === "maxlen") options.lengthMax = rangedInteger(value, 10, LIMIT_MAX, errors.feedLimit);
    else if (option === "maxbytes") options.bytesMax = rangedInteger(value, 10_000, LIMIT_MAX, errors.feedLimit);
    else if (option === "whenfull" && ["trim", "refuse"].includes(word(value)))
      options.refuses = word(value) === "refuse";
    else throw syntaxError();
  }
  if (!hasPrefix || options.prefix.length > config.keyBytesMax) throw errors.feedPrefix(config.keyBytesMax);
  return options;
}

const capturesOf = ({ derivedIndexes }: CommandContext): readonly DerivedIndex[] => derivedIndexes.all.filter(isFeed);

/**
 * Whether the user has `access` to the stream of the feed `name`. The permissions are checked as if the stream's key were an
 * argument of `command`.
 */
function permitsStream(context: CommandContext, command: string, name: ByteString, access: KeyAccess): boolean {
  const entry = { ...context.find(command)!, keys: { first: 1, last: 1, step: 1 }, rules: { keys: [access] } };
  return context.access.permits(entry, [command, streamOf({ name })]);
}

function existing(context: CommandContext, command: string, name: ByteString, access: KeyAccess): DerivedIndex {
  if (!NAME.test(name)) throw errors.feedName();
  if (!permitsStream(context, command, name, access)) throw errors.feedStreamPermission(streamOf({ name }));
  const capture = capturesOf(context).find((each) => each.name === name);
  if (capture === undefined) throw errors.noFeed(name);
  return capture;
}

/**
 * Checks that the current user has the permissions to own a feed, and throws if not. Returns the fields of the feed's state that
 * make this user the owner, make the command's member pay for the feed's background work, and mark the feed as running. Even if a
 * panel has authorized the command, the feed gets only the permissions of the user.
 */
function ownership(context: CommandContext, capture: Pick<DerivedIndex, "name" | "prefixes">, refuses: boolean) {
  const { access, author } = context;
  if (!mayOwn(context, access.permissionsOf(access.owner), capture, refuses, context.meter))
    throw (refuses ? errors.feedRefusalPermission : errors.feedPermission)(streamOf(capture));
  return { owner: access.owner, payer: author, stop: "" } as const;
}

/**
 * Starts a new feed: creates its empty stream, and begins to copy the existing keys into that stream. The stream is created
 * before it has entries, so that quotas count it and consumer groups can be created on it.
 */
function start(context: CommandContext, capture: DerivedIndex): Reply {
  saveStream(context, capture, editStream(context, streamOf(capture)));
  reset(context, currentCapture(context, capture));
  return OK;
}

function removeStream({ keys }: CommandContext, capture: DerivedIndex): void {
  if (keys.read(streamOf(capture)) !== undefined) keys.remove(streamOf(capture), "del");
}

/** Returns the feeds that a user owns, in all databases. */
export const feedsOfUser = (context: CommandContext, user: number): readonly LocatedDerivedIndex[] =>
  context.databases.derivedIndexesWhere((each) => isFeed(each) && feedOf(each).owner.id === user);

export function dropFeedsOfUser(context: CommandContext, user: number): void {
  for (const capture of feedsOfUser(context, user))
    context.databases.visit(capture.database, () => drop(context, capture));
}

function drop(context: CommandContext, capture: DerivedIndex): void {
  context.derivedIndexes.drop(capture);
  removeStream(context, capture);
}

function stateOf(context: CommandContext, capture: DerivedIndex): string {
  const { copy, deferred, refuses } = feedOf(capture);
  if (stopOf(context, capture) !== "") return "stopped";
  if (refuses && isFull(context, capture)) return "full";
  if (deferred.keys.length > 0) return "copying";
  if (copy === undefined) return "following";
  return fullness(context, capture) >= COPY_SHARE ? "waiting" : "copying";
}

function stopOf(context: CommandContext, capture: DerivedIndex): string {
  if (context.derivedIndexes.isSuspended(capture)) return "suspended";
  return feedOf(capture).stop || (isPermitted(context, capture) ? "" : "permission");
}

function infoOf(context: CommandContext, capture: DerivedIndex): Reply {
  const feed = feedOf(capture);
  const { bytes, size } = streamSize(context, capture);
  const fields = {
    name: capture.name,
    id: `${context.cluster.slice(0, 16)}-${capture.id}`,
    prefix: capture.prefixes[0]!,
    stream: streamOf(capture),
    owner: utf8(userNameOf(feed.owner.name)),
    state: stateOf(context, capture),
    reason: stopOf(context, capture),
    entries: feed.count,
    "last-id": `${feed.time}-${feed.count}`,
    "last-reset": feed.lastReset,
    length: size,
    bytes,
    "max-length": feed.lengthMax,
    "max-bytes": feed.bytesMax,
    "when-full": feed.refuses ? "refuse" : "trim",
    ttl: Number(feed.hasExpiries),
  };
  const entries = Object.entries(fields).map(
    ([name, value]) => [bulk(name), typeof value === "number" ? integer(value) : bulk(value)] as const,
  );
  return { kind: "map", entries };
}

const CREATE = { run: "FEED.CREATE users PREFIX user:", reply: "OK" };

export const feedCommands: CommandFamily = {
  name: "feed",
  title: "Feeds",
  commands: [
    {
      name: "FEED.CREATE",
      arity: -4,
      flags: ["write", "grows"],
      keys: NO_KEYS,
      summary:
        "Records the existing keys with a prefix, and then all their changes, in the stream `quorate:feed:NAME`. A full stream loses its oldest entries, or with REFUSE makes writes fail. NOTTL leaves out expiry times.",
      syntax: "FEED.CREATE name PREFIX prefix [MAXLEN entries] [MAXBYTES bytes] [WHENFULL TRIM | REFUSE] [NOTTL]",
      examples: [
        CREATE,
        { run: "SET user:1 Ada", reply: "OK" },
        {
          run: "XREVRANGE quorate:feed:users + - COUNT 1",
          reply:
            '1) 1) "1000000-3"\n   2) 1) "command"\n      2) "SET"\n      3) "key"\n      4) "user:1"\n      5) "1"\n      6) "Ada"\n      7) "last"\n      8) "1"',
        },
      ],
      run(context, [name, ...args]) {
        if (!NAME.test(name!)) throw errors.feedName();
        const { prefix, ...options } = optionsOf(context, args);
        const definition = { module: MODULE, name: name!, type: "all", prefixes: [prefix] } as const;
        const owned = ownership(context, definition, options.refuses);
        const captures = capturesOf(context);
        if (captures.some((each) => each.name === name)) throw errors.feedExists(name!);
        if (captures.length >= FEEDS_MAX) throw errors.tooManyFeeds(FEEDS_MAX);
        if (context.keys.read(streamOf(definition)) !== undefined) throw errors.feedStreamExists(streamOf(definition));
        const state = packFeed({
          ...options,
          ...owned,
          copy: undefined,
          deferred: NONE_DEFERRED,
          time: 0,
          count: 0,
          lastReset: "0-0",
        });
        const isPassive = !options.refuses;
        const outputKey = streamOf(definition);
        return start(context, context.derivedIndexes.create({ ...definition, isPassive, outputKey, state }));
      },
    },
    {
      name: "FEED.RESTART",
      arity: 2,
      flags: ["write", "grows"],
      keys: NO_KEYS,
      summary:
        "Empties the stream of a feed, and records the existing keys again. Use it after a gap, or if the feed has stopped. The user becomes the owner.",
      syntax: "FEED.RESTART name",
      examples: [CREATE, { run: "FEED.RESTART users", reply: "OK" }],
      run(context, [name]) {
        const capture = existing(context, "feed.restart", name!, "write");
        if (context.derivedIndexes.isSuspended(capture)) throw errors.feedSuspended();
        updateFeed(context, capture, ownership(context, capture, feedOf(capture).refuses));
        removeStream(context, capture);
        return start(context, capture);
      },
    },
    {
      name: "FEED.DROP",
      arity: 2,
      flags: ["write"],
      keys: NO_KEYS,
      summary: "Removes a feed and its stream.",
      syntax: "FEED.DROP name",
      examples: [
        CREATE,
        { run: "FEED.DROP users", reply: "OK" },
        { run: "EXISTS quorate:feed:users", reply: "(integer) 0" },
      ],
      run(context, [name]) {
        drop(context, existing(context, "feed.drop", name!, "write"));
        return OK;
      },
    },
    {
      name: "FEED.LIST",
      arity: 1,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary: "Returns the names of the feeds whose streams the user may read or write.",
      syntax: "FEED.LIST",
      examples: [CREATE, { run: "FEED.LIST", reply: '1) "users"' }],
      run(context) {
        const names = capturesOf(context).map(({ name }) => name);
        return array(
          names
            .filter((name) => permitsStream(context, "feed.list", name, "any"))
            .sort()
            .map(bulk),
        );
      },
    },
    {
      name: "FEED.INFO",
      arity: 2,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary:
        "Describes a feed. Its `state` is `copying`, `waiting` (for space in the stream), `following`, `full`, or `stopped` with a `reason`. `entries` is the number of the last entry.",
      syntax: "FEED.INFO name",
      examples: [{ run: "FEED.INFO users", reply: "(error) ERR there is no feed 'users' in this database" }],
      run: (context, [name]) => infoOf(context, existing(context, "feed.info", name!, "any")),
    },
  ],
};
