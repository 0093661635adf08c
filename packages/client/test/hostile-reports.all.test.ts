// Four replicas behind `fetch`, of which the first is Byzantine. An unhandled rejection fails the run, as it would end a program.
import { pause, waitUntil } from "@quorate/test-kit";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { type Client, connect } from "../src/index.ts";

const URLS = ["http://a", "http://b", "http://c", "http://d"];
const MEMBERS = URLS.map((url, number) => ({ number, url }));
const REPORT = { cluster: "c", epoch: 1, fault: { crash: 0, byzantine: 1 }, members: MEMBERS };
const HONEST: Readonly<Record<string, unknown>> = {
  "/v1/members": REPORT,
  "/v1/status": { cluster: REPORT },
  "/v1/commands": { outcome: "committed", reply: "true", index: 1 },
};
/** A JSON value that cannot be converted to a string or a number. */
const OPAQUE = { toString: 0 };
const DEEP = "[".repeat(50_000) + "]".repeat(50_000);

/**
 * Connects a client to fake replicas. `answer` returns the response body for a request, as a value or as text, or undefined for
 * the body that an honest replica would send.
 */
function connectTo(answer: (origin: string, path: string) => unknown): Client {
  const fetch = async (url: unknown): Promise<Response> => {
    const { origin, pathname } = new URL(String(url));
    const body = answer(origin, pathname) ?? HONEST[pathname];
    if (origin !== URLS[0]) await pause(1);
    const headers = { "content-type": "application/json", "quorate-epoch": "1" };
    return new Response(typeof body === "string" ? body : JSON.stringify(body), { headers });
  };
  // The client prefers the first replica.
  const random = vi.spyOn(Math, "random").mockReturnValue(0);
  const client = connect(URLS, { fetch });
  random.mockRestore();
  onTestFinished(() => client.close());
  return client;
}

describe("a client", () => {
  it.for([
    ["/v1/members", { ...REPORT, epoch: OPAQUE }],
    ["/v1/members", { ...REPORT, members: MEMBERS.map(({ number }) => ({ number, url: OPAQUE })) }],
    ["/v1/members", JSON.stringify(REPORT).replace('"c"', DEEP)],
    ["/v1/status", { code: "ERR", detail: OPAQUE }],
    ["/v1/commands", `{"outcome":"committed","reply":${DEEP}}`],
  ] as const)("survives an answer of one replica to %s that has no text (%#)", async ([path, body]) => {
    let count = 0;
    const client = connectTo((origin, asked) => (origin === URLS[0] && asked === path && ++count ? body : undefined));
    await waitUntil(async () => (await client.get("k")) === "true" && count > 0, "the hostile answer");
    await pause(20);
    expect(await client.get("k")).toBe("true");
  });

  it("does not leave Byzantine mode on the reports of one Byzantine replica and one that is behind", async () => {
    const old = { ...REPORT, epoch: 0, fault: { crash: 1, byzantine: 0 } };
    let reports = 0;
    let reads = 0;
    const client = connectTo((origin, path) => {
      if (path === "/v1/commands") reads++;
      if (path !== "/v1/members") return undefined;
      reports++;
      return URLS.indexOf(origin) < 2 ? old : {};
    });
    await client.get("k");
    await waitUntil(() => reports > URLS.length, "the second request for the members");
    reads = 0;
    await client.get("k");
    expect(reads).toBeGreaterThan(1);
  });
});
