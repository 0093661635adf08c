// The order in which a relayer asks the replicas of a cluster.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { ledgerBehind } from "./replicas.ts";

const NAMES = ["a", "b", "c", "d"];
let now = 0;

beforeEach(() => void vi.spyOn(performance, "now").mockImplementation(() => now));

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

/**
 * Creates a relayer's connection to a ledger of four fake replicas. Each replica answers every JSON-RPC request with its own
 * name. But if `errorOf` returns a code for that replica and the request's method, it answers with that error.
 */
function ledgerWith(errorOf: (name: string, method: string) => number | undefined) {
  vi.stubGlobal("fetch", async (url: string, { body }: { body: string }) => {
    const name = new URL(url).hostname;
    const code = errorOf(name, JSON.parse(body).method);
    return Response.json(code === undefined ? { result: name } : { error: { code, message: "refused" } });
  });
  const ledger = ledgerBehind(
    NAMES.map((name) => `http://${name}`),
    "A",
    {},
  );
  /**
   * Sends five requests in each of four simulated seconds, which is as many as a relayer needs for one proof. Returns one string
   * for each second, with the names of the replicas that answered in it. The strings are sorted.
   */
  const turns = async (): Promise<string[]> => {
    const found: string[] = [];
    for (; found.length < 4; now += 1000) {
      const names = new Set<string>();
      for (let at = 0; at < 5; at++) names.add(await ledger.request("read"));
      found.push([...names].join(""));
    }
    return found.sort();
  };
  return { ledger, turns };
}

it("consecutive requests reach one replica, so a false replica cannot spoil each proof", async () => {
  expect(await ledgerWith(() => undefined).turns()).toEqual(NAMES);
});

it("a replica that accepts a request that the others refuse does not get all further requests", async () => {
  const { ledger, turns } = ledgerWith((name, method) => (method === "wrong" && name !== "a" ? -32000 : undefined));
  expect(await ledger.request("wrong")).toBe("a");
  expect(await turns()).toEqual(NAMES);
});

it("a replica without a quorum is asked last", async () => {
  let asked = 0;
  const { turns } = ledgerWith((name) => (name === "b" && ++asked > 0 ? -32603 : undefined));
  expect([[...new Set(await turns())], asked]).toEqual([["a", "c", "d"], 1]);
});

it("a replica cannot get its turn at a chosen time by delaying an answer", async () => {
  const { ledger } = ledgerWith(() => undefined);
  let hits = 0;
  for (let attempt = 0; attempt < 100; attempt++) {
    while ((await ledger.request("read")) !== "a") now += 1000;
    // It answers three turns before the next attempt of a message.
    now += 1000;
    for (let turn = 0; turn < 3; turn++, now += 1000) await ledger.request("read");
    if ((await ledger.request("read")) === "a") hits++;
  }
  expect(hits).toBeLessThan(70);
});
