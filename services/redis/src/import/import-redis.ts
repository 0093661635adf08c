// Copies the keys of a running Redis server into a cluster. It only reads, so it also works with servers that refuse replicas.
import { type ByteString, DATABASES } from "@quorate/machine";
import {
  databasesOf,
  expiryOf,
  forEachKey,
  indexesOf,
  librariesOf,
  NotCopied,
  READERS,
  type Step,
} from "../client/read-value.ts";
import { RespClient, type Servers } from "../client/resp-client.ts";
import { type ImportCounts, type ImportOptions, KeyGone, PARTIAL_KEYS, withWriter } from "./import-writer.ts";

export interface RedisSource extends Servers {
  /** The only database to import. Default: all databases, and the functions. */
  readonly database: number | undefined;
}

/** Copies the keys of a Redis server into a cluster. Updates `counts` while it runs. */
export async function importRedis(from: RedisSource, options: ImportOptions, counts: ImportCounts): Promise<void> {
  const { match, report } = options;
  const source = await RespClient.connectAny(from);
  try {
    await withWriter(options, counts, async (writer) => {
      const databases: number[] = [];
      for (const { database, keys } of await databasesOf(source, from.database)) {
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
          const [type, isKept] = await Promise.all([source.run("TYPE", key), writer.keeps(key)]);
          if (!isKept) await writer.copy(key, stepsOf(source, key, String(type)), worker);
        });
        await writer.noteIndexes(await indexesOf(source));
      }
    });
  } finally {
    source.close();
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
