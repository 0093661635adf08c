import { hash } from "node:crypto";
import { call } from "@quorate/server";
import { expect, it, vi } from "vitest";
import { openServer } from "./open-server.ts";

it("a replica without a quorum gives a backup only if the request accepts a stale one", async () => {
  const { fetch, replica } = await openServer();
  await call(replica, "SET", "a", "1");
  expect((await fetch("/v1/backup")).status).toBe(200);
  replica.refuse("no-quorum");
  expect(await fetch("/v1/backup")).toMatchObject({ status: 503, text: expect.stringContaining("--stale") });
  expect((await fetch("/v1/backup?stale")).status).toBe(200);
});

it.each([
  { words: ["USER.DROP", "bob"], status: 403 },
  { words: ["USER.SET", "bob", "NOTOKENS", "TOKENHASH", hash("sha256", "new")], status: 401 },
])("an administrator gets no backup if its read reveals $words.0", async ({ status, words: [name, ...args] }) => {
  const { fetch, replica } = await openServer();
  for (const user of ["ann", "bob"])
    await call(replica, "USER.SET", user, "TOKENHASH", hash("sha256", user.repeat(11)), "+@all");
  const headers = { Authorization: `Bearer ${"bob".repeat(11)}` };
  expect((await fetch("/v1/backup", { headers })).status).toBe(200);
  const read = replica.read.bind(replica);
  vi.spyOn(replica, "read").mockImplementationOnce((...request) => {
    void call(replica, name!, ...args).then(() => read(...request));
  });
  expect((await fetch("/v1/backup", { headers })).status).toBe(status);
});

it("the event loop runs between two pieces of a backup, even if the socket takes each piece at once", async () => {
  const { fetch, replica } = await openServer();
  const hasRun: boolean[] = [];
  function* bytes(): Generator<Uint8Array> {
    for (let piece = 0; piece < 8; piece++) {
      let isNextIteration = false;
      setImmediate(() => (isNextIteration = true));
      yield new Uint8Array(64 * 1024);
      hasRun.push(isNextIteration);
    }
  }
  vi.spyOn(replica, "backup").mockReturnValue({ index: 0, bytes: bytes(), close: () => undefined });
  expect((await fetch("/v1/backup")).status).toBe(200);
  expect(hasRun).toEqual(Array(8).fill(true));
});
