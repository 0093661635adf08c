import { waitUntil } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { type OpenServer, openServer } from "./open-server.ts";

const post = ({ fetch }: OpenServer, json: unknown) => fetch("/v1/commands", { method: "POST", json });

describe("/v1/commands", () => {
  it("returns the reply of a command and the index of its commit", async () => {
    const { command } = await openServer();
    const set = await command("SET", "a", 1);
    expect(set.status).toBe(200);
    expect(set.json).toEqual({ outcome: "committed", reply: "OK", index: 1 });
    expect(set.headers["quorate-index"]).toBe("1");
    expect((await command("INCR", "a")).json).toMatchObject({ reply: 2 });
    expect((await command("GET", "a")).json).toEqual({ outcome: "committed", reply: "2", index: 2 });
    expect((await command("GET", "none")).json).toMatchObject({ reply: null });
  });

  it("runs several commands in order, each with its own outcome", async () => {
    const open = await openServer();
    const commands = [["SET", "a", "1"], ["LPUSH", "a", "x"], ["INCR", "a"], ["GET", "a"], ["NOSUCH"], ["GET"]];
    const response = await post(open, { commands: commands.map((words) => ({ words })) });
    expect(response.status).toBe(200);
    expect(response.json.answers).toMatchObject([
      { outcome: "committed", reply: "OK" },
      { outcome: "rejected", code: "WRONGTYPE" },
      { outcome: "committed", reply: 2 },
      { outcome: "committed", reply: "2" },
      { outcome: "rejected", code: "ERR", message: expect.stringContaining("unknown command 'NOSUCH'") },
      { outcome: "rejected", code: "ERR", message: expect.stringContaining("wrong number of arguments") },
    ]);
  });

  it("runs a transaction between MULTI and EXEC", async () => {
    const open = await openServer();
    const commands = [["MULTI"], ["INCR", "a"], ["LPUSH", "a", "x"], ["EXEC"]].map((words) => ({ words }));
    const { json } = await post(open, { commands });
    expect(json.answers.at(-1)).toMatchObject({
      outcome: "committed",
      reply: [1, { error: expect.stringMatching(/^WRONGTYPE /) }],
    });
  });

  it("represents values that JSON cannot hold as objects", async () => {
    const { command, fetch } = await openServer();
    const bytes = Buffer.from([0, 0xff, 0x80]).toString("base64");
    const words = ["SET", "blob", { base64: bytes }];
    expect((await fetch("/v1/commands", { method: "POST", json: { words } })).status).toBe(200);
    expect((await command("GET", "blob")).json.reply).toEqual({ base64: bytes });
    await command("SET", "text", "grüße 🌍");
    expect((await command("GET", "text")).json.reply).toBe("grüße 🌍");
    await command("SET", "n", "9223372036854775806");
    expect((await command("INCR", "n")).json.reply).toEqual({ integer: "9223372036854775807" });
    await command("ZADD", "z", "inf", "a", "1.5", "b");
    expect((await command("ZRANGE", "z", 0, -1, "WITHSCORES")).json.reply).toEqual([
      ["b", 1.5],
      ["a", { double: "inf" }],
    ]);
    await command("HSET", "h", "f", "v");
    expect((await command("HGETALL", "h")).json.reply).toEqual({ map: [["f", "v"]] });
  });

  it("refuses words that JSON may have changed, and unknown fields", async () => {
    const open = await openServer();
    const refused = async (word: unknown): Promise<string> => {
      const { status, json } = await post(open, { words: ["SET", "a", word] });
      expect(status).toBe(400);
      expect(json).toMatchObject({ outcome: "rejected", code: "BADREQUEST" });
      return json.detail;
    };
    expect(await refused(2 ** 53)).toMatch(/^words.2: /);
    expect(await refused("\ud800")).toMatch(/^words.2: /);
    expect(await refused({ base64: "a" })).toMatch(/^words.2: /);
    expect(await refused({ base64: "YQ" })).toMatch(/^words.2: /);
    expect(await refused(true)).toContain("words.2");
    expect((await post(open, { words: [] })).status).toBe(400);
    expect((await post(open, { words: ["GET", "a"], sesion: "1.1" })).json.detail).toContain("sesion");
    expect(open.replica.submissions).toEqual([]);
  });

  it("applies a numbered command once, even if it is sent several times", async () => {
    const open = await openServer();
    const session = (await open.command("SESSION.OPEN")).json.reply;
    const numbered = { words: ["INCR", "a"], session, seq: 1 };
    expect((await post(open, numbered)).json).toMatchObject({ reply: 1 });
    expect((await post(open, numbered)).json).toMatchObject({ reply: 1 });
    expect((await post(open, { ...numbered, seq: 2, ack: 1 })).json).toMatchObject({ reply: 2 });
    // The outcome of a command is unknown after its reply is acknowledged, or if its session is unknown.
    const stale = await post(open, numbered);
    expect([stale.status, stale.json.outcome, stale.json.code]).toEqual([504, "indeterminate", "INDETERMINATE"]);
    expect(stale.json.detail).toMatch(/^STALE /);
    const lost = await post(open, { ...numbered, session: "9.9" });
    expect([lost.status, lost.json.outcome]).toEqual([504, "indeterminate"]);
    expect(lost.json.detail).toMatch(/^NOSESSION /);
    expect((await open.command("GET", "a")).json.reply).toBe("2");
    expect((await post(open, { words: ["INCR", "a"], session })).status).toBe(400);
    // Without a number, NOSESSION means that this command was not applied.
    expect((await open.command("SESSION.KEEP", "9.9")).json).toMatchObject({ outcome: "rejected", code: "NOSESSION" });
  });

  it("rejects a command that was not ordered within withinMs", async () => {
    const { replica, ...open } = await openServer();
    replica.hold();
    const late = post({ replica, ...open }, { words: ["SET", "a", "1"], withinMs: 900 });
    await waitUntil(() => replica.submissions.length === 1);
    expect(replica.submissions[0]!.notAfter).toBeLessThanOrEqual(replica.now() + 900);
    replica.advance(5000);
    replica.release();
    expect((await late).json).toMatchObject({ outcome: "rejected", code: "REJECTED" });
    expect((await late).status).toBe(409);
    expect((await open.command("EXISTS", "a")).json.reply).toBe(0);
  });

  it("lets commands expire a few seconds after the deadline for their answer", async () => {
    const { replica, command } = await openServer({ limits: { deadlineMs: 2000 } });
    await command("SET", "a", "1");
    const { notAfter } = replica.submissions[0]!;
    expect(notAfter).toBeGreaterThan(replica.now() + 5000);
    expect(notAfter).toBeLessThanOrEqual(replica.now() + 7000);
  });

  it.each([
    ["no-quorum", 503, "rejected", "NOQUORUM"],
    ["recovering", 503, "rejected", "NOQUORUM"],
    ["stopping", 503, "rejected", "NOQUORUM"],
    ["overloaded", 503, "rejected", "OVERLOADED"],
    ["too-large", 413, "rejected", "ERR"],
  ] as const)(
    "answers a command that the replica refuses as %s with status %d and outcome %s",
    async (reason, status, outcome, code) => {
      const { replica, command, fetch } = await openServer();
      replica.refuse(reason);
      const response = await command("SET", "a", "1");
      expect([response.status, response.json.outcome, response.json.code]).toEqual([status, outcome, code]);
      expect(response.json.status).toBe(status);
      expect(response.headers["content-type"]).toBe("application/problem+json");
      expect(response.headers["retry-after"]).toBe(status === 503 ? "1" : undefined);
      if (reason !== "too-large") {
        expect((await command("GET", "a")).json).toMatchObject({ outcome: "rejected", code });
        const several = await fetch("/v1/commands", { method: "POST", json: { commands: [{ words: ["INCR", "a"] }] } });
        expect(several.json).toMatchObject({ answers: [{ outcome, code }] });
      }
      expect(replica.machine.index).toBe(0);
    },
  );

  it("answers with the outcome indeterminate if the replica does not know it", async () => {
    const { replica, command } = await openServer();
    replica.blur("its block was lost");
    const response = await command("SET", "a", "1");
    expect([response.status, response.json.outcome, response.json.code]).toEqual([
      504,
      "indeterminate",
      "INDETERMINATE",
    ]);
    replica.blur(undefined);
    // In this case the command was applied.
    expect((await command("GET", "a")).json.reply).toBe("1");
  });

  it("answers after the deadline: a write as indeterminate, a read as rejected", async () => {
    const { replica, command } = await openServer({ limits: { deadlineMs: 100 } });
    replica.hold();
    expect((await command("SET", "a", "1")).json).toMatchObject({ outcome: "indeterminate", status: 504 });
    expect((await command("GET", "a")).json).toMatchObject({ outcome: "rejected", code: "NOQUORUM" });
    replica.release();
  });

  it("answers a stale read from the local state", async () => {
    const open = await openServer();
    await open.command("SET", "a", "1");
    open.replica.refuse("no-quorum");
    const before = open.replica.reads.length;
    const response = await post(open, { words: ["GET", "a"], stale: true });
    expect(response.json).toEqual({ outcome: "committed", reply: "1", index: 1 });
    expect(open.replica.reads.length).toBe(before);
    expect((await post(open, { words: ["SET", "a", "2"], stale: true })).status).toBe(503);
  });

  it("refuses more than commandsMax commands in one request", async () => {
    const open = await openServer({ limits: { commandsMax: 3 } });
    const commands = Array.from({ length: 4 }, () => ({ words: ["INCR", "a"] }));
    expect((await post(open, { commands })).status).toBe(413);
    expect((await post(open, { commands: commands.slice(1) })).status).toBe(200);
  });

  it("answers errors of the machine with matching statuses", async () => {
    const { command } = await openServer();
    await command("SET", "a", "1");
    await command("LOCK.TRY", "server", "me", 1000);
    const statusOf = async (...words: (string | number)[]): Promise<unknown> => {
      const { status, json } = await command(...words);
      return [status, json.code, json.type];
    };
    expect(await statusOf("LPUSH", "a", "x")).toEqual([409, "WRONGTYPE", "urn:quorate:problem:wrongtype"]);
    expect(await statusOf("FENCE", "server", 7, "SET", "a", 2)).toEqual([409, "FENCED", "urn:quorate:problem:fenced"]);
    expect(await statusOf("CHANGES.READ", 99)).toEqual([409, "GAP", "urn:quorate:problem:gap"]);
    expect(await statusOf("SET", "a")).toEqual([400, "ERR", "urn:quorate:problem:bad-command"]);
  });
});
