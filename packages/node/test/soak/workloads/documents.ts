// A tenant changes hashes in transactions. The keys, their index and their feed must all equal the acknowledged changes.
import { deepStrictEqual } from "node:assert/strict";
import { type Client, type Command, cmd } from "@quorate/client";
import { feedsOf } from "@quorate/client/feeds";
import { searchCmd } from "@quorate/client/search";
import { pause, waitUntil } from "@quorate/test-kit";
import { PATIENCE_MS } from "../journal.ts";
import type { Soak, Workload } from "../soak.ts";
import { connectAs } from "../users.ts";

const NAME = "documents";
const KEYS = Array.from({ length: 40 }, (_, at) => `doc:${at}`);
const COLORS = ["red", "green", "blue"];
const WRITES_PER_CHECK = 10;
const MEAN_PAUSE_MS = 400;
const READ_ALL = `local all = {}
  for _, key in ipairs(redis.call('keys', 'doc:*')) do
    all[#all + 1] = key .. ' ' .. table.concat(redis.call('hmget', key, 'color', 'version'), ' ')
  end
  return all`;

export async function documents({ journal, replicas, rng }: Soak): Promise<Workload> {
  const shop = connectAs("shop", replicas.urls);
  const commit = <T>(command: Command<T>, client = shop): Promise<T> => journal.commit(NAME, client, command);
  const fields = { color: { type: "tag" }, version: { type: "numeric" } } as const;
  await commit(searchCmd.createIndex("docs", { on: "hash", prefixes: ["doc:"], fields }));
  await commit(cmd.command("FEED.CREATE", "docs", "PREFIX", "doc:", "MAXLEN", 1000));
  const info = () => journal.repeat(NAME, () => feedsOf(shop).info("docs"));
  await waitUntil(async () => (await info()).state === "following", "the start of the feed", PATIENCE_MS);
  let { position } = await info();
  const model = new Map<string, { readonly color: string; readonly version: number }>();
  /**
   * The acknowledged transactions that the workload has not yet read back from the feed. The feed must contain them after
   * `position`, the point up to which the workload has already checked the feed.
   */
  let unread: string[][] = [];
  let versions = 0;

  function change(key: string): string[] {
    if (rng.chance(0.3) && model.delete(key)) return ["DEL", key];
    const color = rng.pick(COLORS);
    const version = ++versions;
    model.set(key, { color, version });
    return ["HSET", key, "color", color, "version", String(version)];
  }

  async function write(): Promise<void> {
    const changes = rng
      .shuffle(KEYS)
      .slice(0, 1 + rng.integer(3))
      .map(change);
    await commit(cmd.command("TXN", "THEN", ...changes.flatMap((words) => [words.length, ...words])));
    unread.push(changes.map((words) => words.join(" ")));
  }

  /**
   * Reads the keys, the search index and the feed through this client, and checks that they match the changes that were
   * acknowledged to the workload. Returns the position of the end of the feed.
   */
  async function compare(client: Client, place: string): Promise<string> {
    const expected = [...model].map(([key, { color, version }]) => `${key} ${color} ${version}`).sort();
    const keys = (await commit(cmd.command("EVAL_RO", READ_ALL, 0), client)) as string[];
    deepStrictEqual({ place, keys: keys.sort() }, { place, keys: expected });
    const middle = versions - KEYS.length / 2;
    const queries = [
      ...COLORS.map((color) => [`@color:{${color}}`, [...model].filter(([, one]) => one.color === color)] as const),
      [`@version:[${middle} +inf]`, [...model].filter(([, { version }]) => version >= middle)] as const,
    ];
    for (const [query, matches] of queries) {
      const { hits } = await commit(searchCmd.search("docs", query, { count: 2 * KEYS.length }), client);
      const found = hits.map(({ key }) => key).sort();
      deepStrictEqual({ place, query, found }, { place, query, found: matches.map(([key]) => key).sort() });
    }
    // A restored cluster has the same entries, but gives the feed another id.
    const end = await journal.repeat(NAME, () => feedsOf(client).info("docs"));
    const after = `${end.position.split("/")[0]}/${position.split("/")[1]}`;
    const page = await journal.repeat(NAME, () => feedsOf(client).read("docs", { after }));
    const feed = page.transactions.map((all) => all.map(({ args, command, key }) => [command, key, ...args].join(" ")));
    deepStrictEqual({ place, feed }, { place, feed: unread });
    return page.position;
  }

  return {
    name: NAME,
    async run() {
      while (!journal.isOver) {
        // The last transactions stay unread, for the last checks.
        if (unread.length === WRITES_PER_CHECK) [position, unread] = [await compare(shop, "any replica"), []];
        await write();
        await pause(rng.exponential(MEAN_PAUSE_MS));
      }
    },
    check: async ({ httpUrl, name }) => void (await compare(connectAs("shop", httpUrl), name)),
  };
}
