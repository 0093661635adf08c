// The client in Chromium, against replica processes that are killed during the test. Runs with TEST_SCALE=all if Chromium
// is installed.
import { atScale } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { connect } from "../../src/index.ts";
import { bundlePage } from "./bundle.ts";
import { findChromium, visit } from "./chromium.ts";
import { type Link, LinkedCluster } from "./linked-cluster.ts";
import type { AllowedOrigin, OtherOrigin, UnansweredWrite, WithByzantine } from "./page.ts";
import { type Services, Site } from "./site.ts";

const VISIT_MS = 240_000;

const chromium = atScale("all") ? findChromium() : undefined;
if (atScale("all") && chromium === undefined)
  console.warn("The browser tests are skipped: install Chromium, for example with `apt-get install chromium`");

/** Returns the functions through which the test page can inject faults into the cluster. */
function faults(cluster: LinkedCluster): Services {
  const { links } = cluster;
  const linkAt = (url: string): Link => links.find((link) => link.url === url)!;
  let killed = "";
  return {
    kill: (url) => cluster.kill(linkAt(url)),
    start: (url) => cluster.start(linkAt(url)),
    "kill-on-next-response"() {
      for (const link of links)
        link.forwards = () => {
          for (const other of links) other.forwards = () => true;
          killed = link.url;
          cluster.kill(link);
          return false;
        };
    },
    killed: () => killed,
    "lose-responses"() {
      for (const link of links) link.forwards = () => false;
    },
    refuse(url) {
      for (const link of url === "" ? links : [linkAt(url)]) link.close();
    },
    async heal() {
      for (const link of links) {
        link.forwards = () => true;
        await link.open();
      }
    },
  };
}

describe.skipIf(chromium === undefined)("the client in Chromium", () => {
  let script: string;
  beforeAll(async () => {
    script = await bundlePage();
  });

  async function visitPage<Result>(site: Site, scenario: string, cluster: LinkedCluster): Promise<Result> {
    const report = site.report<Result>({ scenario, urls: cluster.urls }, faults(cluster));
    return await visit(chromium!, { url: `${site.origin}/`, report, timeoutMs: VISIT_MS });
  }

  describe("with replicas that crash and lose responses", () => {
    let cluster: LinkedCluster;
    let result: AllowedOrigin;
    beforeAll(async () => {
      const site = await Site.open(script);
      cluster = await LinkedCluster.start({ replicas: 3, byzantine: 0, origins: [site.origin] });
      result = await visitPage<AllowedOrigin>(site, "allowed origin", cluster);
    }, 2 * VISIT_MS);

    it("runs typed commands, and keeps the names of errors in minified code", () => {
      const { ttlMs, ...replies } = result.commands;
      expect(ttlMs).toBeGreaterThan(0);
      expect(replies).toEqual({
        set: true,
        get: "grüß dich",
        bytes: [0x00, 0xff, 0x80],
        incr: 1,
        hash: { name: "Ada", age: "36" },
        board: [
          { member: "ada", score: 10 },
          { member: "bob", score: 7 },
        ],
        pipeline: [2, "2"],
        error: "RejectedError WRONGTYPE",
        fault: { crash: 1, byzantine: 0 },
      });
    });

    it("runs transactions and concurrent updates", () => {
      expect(result.transactions).toEqual({
        first: { held: true, replies: [0, 1] },
        second: { held: false, replies: ["0"] },
        orders: ["Ada"],
        sum: "5",
      });
    });

    it("continues a watch at another replica without gaps or repetitions", () => {
      const { changes, killed, resumed } = result.watched;
      expect(changes.map(({ key }) => key)).toEqual(Array.from({ length: 15 }, (_, at) => `watched:${at}`));
      expect(changes.map(({ revision }) => revision)).toEqual(changes.map((_, at) => changes[0]!.revision + at));
      expect(cluster.urls).toContain(killed);
      expect(resumed.at(-1)!.url).not.toBe(killed);
    });

    it("distributes watches, so that one of six connections per replica remains for commands", () => {
      expect(result.manyWatches).toEqual(Array.from({ length: 10 }, (_, at) => `many:${at}`));
    });

    it("sends a write to another replica when the first is killed, and it is applied once", () => {
      const { replies, value, killed, writes } = result.exactlyOnce;
      expect(replies).toEqual([1, 2, 3, 4, 5, 6, 7]);
      expect(value).toBe("7");
      const attempts = writes.filter(({ id }) => id === writes[0]!.id);
      expect(attempts.length).toBeGreaterThan(1);
      expect(attempts[0]!.origin).toBe(killed);
      expect(attempts.at(-1)!.origin).not.toBe(killed);
    });

    it("reports an unanswered write as indeterminate, and resolves its outcome", () => {
      const indeterminate = { kind: "indeterminate", isTyped: true } satisfies Partial<UnansweredWrite>;
      expect(result.responseLost).toEqual({ ...indeterminate, resolved: "committed", reply: 2, value: "2" });
      // Browsers do not report whether a failed request was sent.
      expect(result.connectionRefused).toEqual({ ...indeterminate, resolved: "rejected", value: "1" });
    });

    it("aborts the signal of a lock before another client gets it, and rejects late fenced writes", () => {
      const { tokens, holders, ...rest } = result.lock;
      const [first, second] = tokens as [number, number];
      expect(second).toBeGreaterThan(first);
      expect(holders).toEqual([first]);
      expect(rest).toEqual({
        isWritten: true,
        lost: "LOST",
        lateWrite: "RejectedError FENCED",
        room: "second",
        isReleased: true,
      });
    });

    it("can open a WebSocket", () => {
      expect(result.socket).toBe("committed");
    });

    it("can neither read nor write from another origin, and the error names the setting", async () => {
      const client = connect(cluster.urls);
      await client.set("secret", "x");
      const { outcome, errors, socket } = await visitPage<OtherOrigin>(
        await Site.open(script),
        "other origin",
        cluster,
      );
      expect(outcome.kind).toBe("rejected");
      expect(outcome.message).toContain("http.origins");
      const failed = "TypeError: Failed to fetch";
      expect(errors).toEqual({ read: failed, write: failed, simpleRead: failed, simpleWrite: failed });
      expect(socket).toBe("closed");
      expect(await client.get("foreign")).toBe(null);
      await client.close();
    });
  });

  it("accepts only what two of four replicas report, and signs its writes", { timeout: 2 * VISIT_MS }, async () => {
    const site = await Site.open(script);
    const cluster = await LinkedCluster.start({ replicas: 4, byzantine: 1, origins: [site.origin] });
    cluster.links[0]!.alters = (bytes) =>
      Buffer.from(bytes.toString("latin1").replaceAll('"truth"', '"false"'), "latin1");
    const { reads, ...result } = await visitPage<WithByzantine>(site, "byzantine", cluster);
    expect(new Set(reads)).toEqual(new Set(["truth"]));
    expect(result).toEqual({
      trustingRead: "false",
      isAsked: true,
      withoutSecond: "DisagreementError DISAGREEMENT",
      token: 1,
      counted: 1,
      event: "set",
      isSigned: true,
    });
  });
});
