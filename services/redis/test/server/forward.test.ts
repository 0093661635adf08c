import { expect, it } from "vitest";
import { type ForwardOptions, forward } from "../../src/forward/forward.ts";
import { openTestServer } from "./open-server.ts";

/**
 * Starts a Redis server for the tests of `quorate forward`. The returned function `copy` forwards the feed or stream `s` to the
 * stream `copy` on the same server. It resolves with the text of the error if that fails, and otherwise with an empty string.
 */
async function openSides(kind: "feed" | "stream") {
  const { connect, port } = await openTestServer();
  const client = await connect();
  const server = { addresses: [{ host: "127.0.0.1", port }], tls: false, user: "", password: "", database: 0 };
  const send = async (...lines: string[]): Promise<readonly string[]> => {
    client.send(...lines.map((line) => line.split(" ")));
    return await client.replies(lines.length);
  };
  const options: ForwardOptions = {
    source: { ...server, kind, name: "s" },
    target: { ...server, kind: "stream", name: "copy" },
    name: undefined,
    trim: true,
    replace: false,
    acceptGaps: false,
    skip: [],
    catchUp: true,
    retryMs: 0,
    signal: new AbortController().signal,
    report: () => {},
  };
  const counts = { entries: 0, bytes: 0, behind: 0, oldestAt: 0, isConnected: false, retries: 0, gaps: 0, splits: 0 };
  const copy = (acceptGaps = false) => forward({ ...options, acceptGaps }, counts).then(() => "", String);
  return { copy, send };
}

it("a connector does not trim a stream that has replaced its source", async () => {
  const { copy, send } = await openSides("stream");
  await send("XADD s 100-0 n 1");
  expect(await copy()).toBe("");
  await send("DEL s", "XADD s 1-0 n 2", "XADD s 2-0 n 3");
  expect(await copy()).toContain("was deleted");
  expect(await send("XLEN s")).toEqual([":2"]);
  expect(await copy(true)).toBe("");
  expect(await send("XLEN s", "XLEN copy")).toEqual([":0", ":3"]);
});

it("a connector gets no entry that a client has tried to add to a feed", async () => {
  const { copy, send } = await openSides("feed");
  await send("FEED.CREATE s PREFIX a:");
  expect(await copy()).toBe("");
  const replies = await send("XADD quorate:feed:s 9999999999999-3 command DEL key a:1 last 1");
  expect(replies).toEqual([expect.stringContaining("only a feed may write")]);
  expect([await copy(), await send("XLEN copy")]).toEqual(["", [":2"]]);
});
