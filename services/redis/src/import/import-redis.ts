// Copies the keys of a running Redis server into a cluster. It only reads, so it also works with servers that refuse replicas.
import { type ByteString, DATABASES, quote } from "@quorate/machine";
import {
  databasesOf,
  expiryOf,
  forEachKey,
  indexesOf,
  librariesOf,
  NotCopied,
  READERS,
  type Step,
  tenantsOf,
} from "../client/read-value.ts";
import { RespClient, RespError, type Servers } from "../client/resp-client.ts";
import {
  type ImportCounts,
  type ImportOptions,
  type ImportWriter,
  KeyGone,
  PARTIAL_KEYS,
  withWriter,
} from "./import-writer.ts";

export interface RedisSource extends Servers {
  /** The only database to import. Default: all databases, and the functions. */
  readonly database: number | undefined;
}

/** Copies the keys of a Redis server into a cluster. Updates `counts` while it runs. */
export async function importRedis(from: RedisSource, options: ImportOptions, counts: ImportCounts): Promise<void> {
  const { match, note, report } = options;
  using source = await RespClient.connectAny(from);
  await withWriter(options, counts, async (writer) => {
    const databases: number[] = [];
    const all = await databasesOf(source, from.database);
    for (const { database, keys } of all.filter((each) => each.keys > 0)) {
      if (database >= DATABASES)
        report(`database ${database} with ${keys} keys: the cluster has databases 0 to ${DATABASES - 1}`);
      else databases.push(database);
      if (database < DATABASES && match === undefined) counts.total += keys;
    }
    if (match === undefined && from.database === undefined)
      for (const library of await librariesOf(source)) await writer.loadLibrary(library);
    for (const database of databases) {
      // A Redis cluster has only database 0, and may refuse to select it.
      await Promise.all([source.send(["SELECT", String(database)]), writer.select(database)]);
      await forEachKey(source, match, PARTIAL_KEYS, async (key, worker) => {
        if (match !== undefined) counts.total++;
        if (writer.omits(key)) return;
        const [type, isKept] = await Promise.all([source.run("TYPE", key), writer.keeps(key)]);
        if (!isKept) await writer.copy(key, stepsOf(source, key, String(type)), worker);
      });
    }
    await noteIndexes(
      source,
      writer,
      all.slice(0, DATABASES).map(({ database }) => database),
    );
    for (const tenant of await tenantsOf(source))
      note(
        `tenant ${quote(tenant)} is left out; to copy its keys, run the import as a user of that tenant in both clusters`,
      );
  });
}

async function noteIndexes(source: RespClient, writer: ImportWriter, databases: readonly number[]): Promise<void> {
  // Redis lists the indexes of database 0 in every database. In a cluster, two databases can have indexes with the same name.
  const isRedis = (await source.send(["CHANGES.RANGE"])) instanceof RespError;
  let repeated: readonly ByteString[] = [];
  for (const database of databases) {
    await source.send(["SELECT", String(database)]);
    const names = (await indexesOf(source)).filter((name) => !repeated.includes(name));
    if (names.length > 0) await writer.noteIndexes(database, names);
    if (isRedis && database === 0) repeated = names;
  }
}

async function* stepsOf(source: RespClient, key: ByteString, type: string): AsyncGenerator<Step> {
  if (type === "none") throw new KeyGone();
  const reader = READERS[type];
  if (reader === undefined) throw new NotCopied(`Quorate has no type ${type}`);
  yield* reader(source, key);
  const { at } = await expiryOf(source, key);
  if (at === -2) throw new KeyGone();
  if (at >= 0) yield (name) => ["PEXPIREAT", name, String(at)];
}
