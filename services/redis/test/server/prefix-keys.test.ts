import { createTestAccess } from "@quorate/test-kit/access";
import { describe, expect, it, vi } from "vitest";
import { ChangesByPrefix } from "../../src/connection/changes-by-prefix.ts";
import { openTestServer } from "./open-server.ts";

const KEYS = 9000;
const namesIn = (reply: string): string[] => (JSON.parse(reply.replaceAll('" "', '","')) as string[]).sort();

/** Starts a server whose database is too large for `KEYS` to scan within the step limit. Every hundredth key begins with `hit:`. */
async function openFilled() {
  const { connect, replica } = await openTestServer({ makeAccess: createTestAccess });
  const reader = await connect();
  const writer = await connect();
  const names = Array.from({ length: KEYS }, (_, at) => `${at % 100 === 0 ? "hit" : "other"}:${at}`);
  await writer.run("MSET", ...names.flatMap((name) => [name, "1"]));
  await writer.run("SETTING.SET", "step-limit", "20000");
  /**
   * The server answers a large `KEYS` by reading the keys in several pages. This function makes another client's `commands` run
   * between the second and the third page.
   */
  const meanwhile = (...commands: readonly (readonly string[])[]): void => {
    const read = replica.read.bind(replica);
    let pages = 0;
    vi.spyOn(replica, "read").mockImplementation((...request) => {
      if (!request[0].some((word) => Buffer.from(word).toString() === "SCAN")) return read(...request);
      if (++pages !== 3) return read(...request);
      writer.send(...commands);
      void writer.replies(commands.length).then(() => read(...request));
    });
  };
  return { hits: names.filter((name) => name.startsWith("hit")).sort(), meanwhile, reader, replica, writer };
}

describe("KEYS with a prefix", () => {
  it("is refused if the keys that are created between two pages exceed the memory for listings", async () => {
    const { hits, meanwhile, reader, replica } = await openFilled();
    vi.spyOn(replica, "machineConfig", "get").mockReturnValue({ ...replica.machineConfig, replyBytesMax: 10_000 });
    const names = Array.from({ length: 100 }, (_, at) => `hit:new${at}`);
    meanwhile(["MSET", ...names.flatMap((name) => [name, "1"])]);
    expect(await reader.run("KEYS", "hit:*")).toMatch(/^-TRYAGAIN OVERLOADED/);
    expect(namesIn(await reader.run("KEYS", "hit:*"))).toEqual([...hits, ...names].sort());
  });

  it("works in a database that exceeds the step limit, between the commands before and after it", async () => {
    const { hits, reader } = await openFilled();
    expect(await reader.run("KEYS", "h?t:*")).toMatch(/^-ERR .*steps/);
    reader.send(["SET", "hit:before", "1"], ["KEYS", "hit:*"], ["SET", "hit:after", "1"]);
    const [, listed = ""] = await reader.replies(3);
    expect(namesIn(listed)).toEqual([...hits, "hit:before"].sort());
  });

  it("returns the keys of one moment if keys are renamed between two pages", async () => {
    const { hits, meanwhile, reader } = await openFilled();
    meanwhile(...hits.map((name) => ["RENAME", name, `${name}x`]), ["SELECT", "1"], ["SET", "hit:elsewhere", "1"]);
    expect(namesIn(await reader.run("KEYS", "hit:*"))).toEqual(hits.map((name) => `${name}x`).sort());
  });

  it.each([
    [[["FLUSHALL"], ["SET", "hit:new", "1"]]],
    [
      [
        ["SELECT", "1"],
        ["SET", "hit:new", "1"],
        ["SWAPDB", "0", "1"],
      ],
    ],
  ])("returns no old key after %j between two pages", async (commands) => {
    const { meanwhile, reader } = await openFilled();
    meanwhile(...commands);
    expect(await reader.run("KEYS", "hit:*")).toBe('["hit:new"]');
  });

  it("follows the changes of its own database, which need not be 0", async () => {
    const { meanwhile, reader, writer } = await openFilled();
    await writer.run("SWAPDB", "0", "1");
    await reader.run("SELECT", "1");
    meanwhile(["SELECT", "1"], ["FLUSHDB"], ["SET", "hit:own", "1"], ["SELECT", "0"], ["SET", "hit:other", "1"]);
    expect(await reader.run("KEYS", "hit:*")).toBe('["hit:own"]');
  });

  it("starts again if the replica has missed changes, as after a snapshot", async () => {
    const { meanwhile, reader, replica } = await openFilled();
    const listen = replica.changes.listen.bind(replica.changes);
    vi.spyOn(replica.changes, "listen").mockImplementation((listener) => listen(() => listener(undefined, false)));
    meanwhile(["FLUSHALL"], ["SET", "hit:new", "1"]);
    expect(await reader.run("KEYS", "hit:*")).toBe('["hit:new"]');
  });

  it("shares the sorted changes with the other listings", async () => {
    const { meanwhile, reader, replica } = await openFilled();
    const pages: unknown[] = [];
    const stopListening = replica.changes.listen((page) => pages.push(page));
    const sort = vi.spyOn(ChangesByPrefix, "of");
    meanwhile(["SET", "hit:new", "1"]);
    await reader.run("KEYS", "hit:*");
    stopListening();
    // The sorted form is found by the identity of the page.
    expect(pages).toContain(sort.mock.lastCall![0]);
  });

  it("hides a new key that the user may not access", async () => {
    const { meanwhile, reader, writer } = await openFilled();
    await writer.run("ACL", "SETUSER", "ann", "on", ">secret", "~hit:a*", "+@all");
    await reader.run("AUTH", "ann", "secret");
    meanwhile(["MSET", "hit:a", "1", "hit:b", "1"]);
    expect(await reader.run("KEYS", "hit:*")).toBe('["hit:a"]');
  });
});
