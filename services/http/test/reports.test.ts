// Reports, health checks, metrics, the console and `/openapi.json`.

import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import type { ClusterReport } from "@quorate/client/api";
import { atScale, waitUntil } from "@quorate/test-kit";
import { describe, expect, it, vi } from "vitest";
import { z } from "zod";
import { buildConsole } from "../../../scripts/build/console.ts";
import { MemberFigures } from "../src/member-figures.ts";
import { ROUTES } from "../src/routes.ts";
import { type OpenServer, openServer, type Response } from "./open-server.ts";
import { watch } from "./watch-stream.ts";

describe("health checks", () => {
  it("fail /readyz but not /livez without a quorum", async () => {
    const { fetch, replica } = await openServer();
    for (const path of ["/livez", "/readyz", "/startupz"]) expect((await fetch(path)).status).toBe(200);
    replica.refuse("no-quorum");
    expect((await fetch("/readyz")).status).toBe(503);
    expect((await fetch("/livez")).status).toBe(200);
    expect((await fetch("/startupz")).status).toBe(200);
    replica.refuse(undefined);
    expect((await fetch("/readyz")).status).toBe(200);
    replica.press("hard");
    expect((await fetch("/readyz")).text).toBe("[-] storage: the disk is full\nnot ok\n");
  });

  it("list every check with ?verbose", async () => {
    const { fetch, replica } = await openServer({ members: 3, fault: { crash: 1, byzantine: 0 } });
    replica.refuse("no-quorum");
    const { text } = await fetch("/readyz?verbose");
    expect(text).toContain("[+] mode\n[-] quorum: the replica reaches 1 member of the 2 needed\n[+] storage\n");
    expect(text.endsWith("not ok\n")).toBe(true);
    expect((await fetch("/livez?verbose=true")).text).toBe("[+] alive\nok\n");
  });

  it("fail when the replica has stopped", async () => {
    const { fetch, replica } = await openServer();
    await replica.close();
    expect((await fetch("/livez")).status).toBe(503);
    expect((await fetch("/readyz")).status).toBe(503);
  });
});

describe("metrics", () => {
  it("count requests by route, not by path", async () => {
    const { fetch } = await openServer();
    await fetch("/v1/kv/some/key");
    await fetch("/v1/kv/another");
    await fetch("/nothing/here");
    const { text, headers } = await fetch("/metrics");
    expect(headers["content-type"]).toMatch(/^text\/plain; version=0.0.4/);
    expect(text).toContain('quorate_http_requests_total{route="/v1/kv/{key}",code="404"} 2');
    expect(text).toContain('quorate_http_requests_total{route="unmatched",code="404"} 1');
  });
});

describe("metrics of watches", () => {
  const gaugeOf = async ({ fetch }: OpenServer, name: string) =>
    Number(new RegExp(`^quorate_${name} (.*)$`, "m").exec((await fetch("/metrics")).text)?.[1]);

  it("count the open watches", async () => {
    const open = await openServer();
    expect(await gaugeOf(open, "watchers")).toBe(0);
    const first = await watch(open);
    const second = await watch(open, "?from=1");
    expect(await gaugeOf(open, "watchers")).toBe(2);
    first.cut();
    second.cut();
    await waitUntil(() => open.server.connections === 0);
    expect(await gaugeOf(open, "watchers")).toBe(0);
  });

  it.runIf(atScale("all"))("contain the number of revisions by which the slowest watch is behind", async () => {
    const open = await openServer();
    // This client does not read. Once the kernel buffers are full, its watch falls behind.
    const idler = open.connect();
    idler.pause();
    idler.write("GET /v1/watch?from=1 HTTP/1.1\r\nhost: localhost\r\n\r\n");
    const reader = await watch(open, "?from=1");
    const name = "k".repeat(400);
    const write = (turn: number) =>
      open.command("MSET", ...Array.from({ length: 500 }, (_, at) => [`${name}${turn}-${at}`, "v"]).flat());
    let lag = 0;
    let turn = 0;
    for (; turn < 100 && lag < 2_000; turn++) {
      await write(turn);
      lag = await gaugeOf(open, "watch_lag_revisions");
    }
    await waitUntil(() => reader.changes.length === turn * 500);
    lag = await gaugeOf(open, "watch_lag_revisions");
    expect(lag).toBeGreaterThan(1_000);
    expect(lag).toBeLessThanOrEqual(turn * 500);
    idler.destroy();
    await waitUntil(() => open.server.connections === 1);
    expect(await gaugeOf(open, "watch_lag_revisions")).toBe(0);
  });
});

describe("the console", () => {
  it("may load and contact its own replica only", async () => {
    await buildConsole(join(import.meta.dirname, "../../.."));
    const { fetch } = await openServer();
    const { headers, status, text } = await fetch("/");
    expect([status, headers["content-type"]]).toEqual([200, "text/html; charset=utf-8"]);
    expect(headers["content-security-policy"]).toContain("default-src 'none'; script-src 'self'; style-src 'self'");
    expect(text).not.toMatch(/https?:|<style|\sstyle=|\son\w+=|<script>/);
    const paths = [...text.matchAll(/(?:src|href)="([^"]+)"/g)].map(([, path]) => `/${path}`);
    expect(paths).toHaveLength(3);
    for (const path of paths) {
      const plain = await fetch(path);
      const compressed = await fetch(path, { headers: { "accept-encoding": "gzip" } });
      expect(compressed.headers["content-encoding"]).toBe("gzip");
      expect(gunzipSync(compressed.bytes)).toEqual(plain.bytes);
    }
  });

  it("has no other files", async () => {
    const { fetch } = await openServer();
    for (const path of ["/console/none.js", "/console/..%2fpackage.js", "/console/index.html", "/console/%00.js"])
      expect((await fetch(path)).status, path).toBe(404);
  });

  it("shows only the valid figures of members, and why others have none", async () => {
    const { fetch, replica } = await openServer({ members: 5 });
    const own = (await fetch("/v1/figures")).json;
    const answers = [{ ...own, member: "solo-2", later: 1 }, { ...own, samples: [[{}]] }, undefined];
    vi.spyOn(replica.peers, "linked", "get").mockReturnValue([1, 2, 3]);
    vi.spyOn(replica.peers, "request").mockImplementation(async (_, member) => answers[member - 1]);
    const { replicas }: ClusterReport = (await fetch("/v1/cluster")).json;
    expect(replicas.map(({ name, figures, problem }) => [name, figures?.member, problem])).toEqual([
      ["solo-1", "solo-1", null],
      ["solo-2", "solo-2", null],
      ["solo-3", undefined, "it sends no figures"],
      ["solo-4", undefined, "it sends no figures"],
      ["solo-5", undefined, "it has no link to this replica"],
    ]);
    expect(replicas[1]!.figures).toEqual({ ...own, member: "solo-2" });
  });

  it("puts one question on a link at a time, for all waiting clients", async () => {
    const { peers } = (await openServer()).replica;
    const answers: ((answer: unknown) => void)[] = [];
    const request = vi.spyOn(peers, "request").mockImplementation(() => new Promise((done) => answers.push(done)));
    const figures = new MemberFigures(peers, { figures: () => undefined });
    const first = figures.of(1, 50);
    await waitUntil(() => answers.length === 1);
    const later = [70, 30, 90].map((after) => figures.of(1, after));
    answers[0]!(undefined);
    await waitUntil(() => answers.length === 2);
    answers[1]!(undefined);
    await Promise.all([first, ...later]);
    expect(request.mock.calls.map(([, , after]) => after)).toEqual([50, 30]);
  });
});

describe("unknown paths and methods", () => {
  it("are answered with 404 and 405", async () => {
    const { fetch } = await openServer();
    const response = await fetch("/v1/nothing");
    expect([response.status, response.json.code]).toEqual([404, "NOTFOUND"]);
    const method = await fetch("/v1/commands", { method: "DELETE" });
    expect([method.status, method.headers["allow"], method.json.code]).toEqual([
      405,
      "GET, HEAD, POST, OPTIONS",
      "METHODNOTALLOWED",
    ]);
    expect((await fetch("/v1/status", { method: "POST", json: {} })).headers["allow"]).toBe("GET, HEAD, OPTIONS");
  });
});

// biome-ignore lint/suspicious/noExplicitAny: parsed JSON.
type Document = any;

const schemas = new Map<string, z.ZodType>();

/**
 * Asserts that a value matches the JSON Schema `ref` in the OpenAPI document. It uses the schema as the document publishes it,
 * not the Zod schema from which the document was generated.
 */
function expectMatch(document: Document, ref: string, value: unknown): void {
  let schema = schemas.get(ref);
  if (schema === undefined) {
    schema = z.fromJSONSchema({
      $ref: ref.replace("#/components/schemas/", "#/$defs/"),
      $defs: defs(document),
    } as Document);
    schemas.set(ref, schema);
  }
  const result = schema.safeParse(value);
  expect(result.success, `${ref}: ${JSON.stringify(value)}: ${result.error}`).toBe(true);
}

function defs(document: Document): Document {
  return JSON.parse(JSON.stringify(document.components.schemas).replaceAll("#/components/schemas/", "#/$defs/"));
}

/** Sends requests to every route, some that succeed and some that fail, and returns the responses. */
async function requestAll({ fetch, command }: OpenServer): Promise<readonly (readonly [string, string, Response])[]> {
  const post = (path: string, json: unknown): Promise<Response> => fetch(path, { method: "POST", json });
  // Without a quorum, no session can be opened.
  const { session = "1.1" } = (await post("/v1/sessions", { timeoutMs: 1000 })).json;
  await command("LPUSH", "list", "x");
  await command("PANEL.SET", "jury", "VOTERS", "ann", "bob");
  const terms = {
    panel: "jury",
    subject: "s",
    durationMs: 9000,
    rule: "agree",
    onApproval: [["DEL", { base64: "/w==" }]],
  };
  const accept = { accept: "application/json" };
  return [
    [
      "put",
      "/v1/kv/{key}",
      await fetch("/v1/kv/a", { method: "PUT", json: { value: { base64: "/w==" }, ttlMs: 9000 } }),
    ],
    ["get", "/v1/kv/{key}", await fetch("/v1/kv/a", { headers: accept })],
    ["get", "/v1/kv/{key}", await fetch("/v1/kv/none", { headers: accept })],
    ["get", "/v1/kv/{key}", await fetch("/v1/kv/list")],
    [
      "put",
      "/v1/kv/{key}",
      await fetch("/v1/kv/a", { method: "PUT", json: { value: 1 }, headers: { "if-none-match": "*" } }),
    ],
    ["delete", "/v1/kv/{key}", await fetch("/v1/kv/a", { method: "DELETE" })],
    ["post", "/v1/commands", await command("HELLO")],
    ["post", "/v1/commands", await command("COMMAND")],
    ["post", "/v1/commands", await command("ZADD", "z", "inf", "m")],
    ["post", "/v1/commands", await command("ZRANGE", "z", 0, -1, "WITHSCORES")],
    ["post", "/v1/commands", await post("/v1/commands", { words: ["INCR", "n"], session, seq: 1 })],
    ["post", "/v1/commands", await post("/v1/commands", { words: ["INCR", "n"], session: "9.9", seq: 1 })],
    [
      "post",
      "/v1/commands",
      await post("/v1/commands", { commands: [{ words: ["GET", "z"] }, { words: ["HGETALL", "h"] }] }),
    ],
    [
      "post",
      "/v1/txn",
      await post("/v1/txn", {
        // biome-ignore lint/suspicious/noThenProperty: a transaction has one.
        then: [
          ["SET", "a", "1"],
          ["GET", "a"],
        ],
      }),
    ],
    ["post", "/v1/sessions", await post("/v1/sessions", {})],
    ["get", "/v1/ops/{session}/{seq}", await fetch(`/v1/ops/${session}/1`)],
    ["get", "/v1/ops/{session}/{seq}", await fetch(`/v1/ops/${session}/2`)],
    ["get", "/v1/ops/{session}/{seq}", await fetch("/v1/ops/9.9/2")],
    ["post", "/v1/ops/{session}/{seq}/resolve", await post(`/v1/ops/${session}/2/resolve`, {})],
    ["delete", "/v1/sessions/{session}", await fetch(`/v1/sessions/${session}`, { method: "DELETE" })],
    ["post", "/v1/votes", await post("/v1/votes", terms)],
    ["post", "/v1/votes/{id}/ballots", await post("/v1/votes/1/ballots", { voter: "ann", value: { base64: "/w==" } })],
    ["post", "/v1/votes/{id}/ballots", await post("/v1/votes/1/ballots", { value: 1 })],
    ["get", "/v1/votes/{id}/ballots", await fetch("/v1/votes/1/ballots")],
    ["get", "/v1/votes", await fetch("/v1/votes?open")],
    ["get", "/v1/votes/{id}", await fetch("/v1/votes/1?waitMs=1")],
    ["get", "/v1/votes/{id}", await fetch("/v1/votes/9")],
    ["delete", "/v1/votes/{id}", await fetch("/v1/votes/1", { method: "DELETE" })],
    ["get", "/v1/watch", await fetch("/v1/watch?from=9999")],
    ["get", "/v1/ws", await fetch("/v1/ws")],
    ["get", "/v1/tunnels/{server}", await fetch("/v1/tunnels/redis")],
    ["get", "/v1/status", await fetch("/v1/status")],
    ["get", "/v1/explain", await fetch("/v1/explain")],
    ["get", "/v1/figures", await fetch("/v1/figures")],
    ["get", "/v1/cluster", await fetch("/v1/cluster")],
    ["get", "/v1/commands", await fetch("/v1/commands")],
    ["get", "/v1/graph", await fetch("/v1/graph")],
    ["post", "/v1/faults", await post("/v1/faults", { member: "solo-1", fault: "kill" })],
    ["get", "/v1/backup", await fetch("/v1/backup")],
    ["get", "/v1/clients", await fetch("/v1/clients")],
    ["delete", "/v1/clients/{client}", await fetch("/v1/clients/1", { method: "DELETE" })],
    ["get", "/v1/members", await fetch("/v1/members")],
    ["post", "/v1/members/plan", await post("/v1/members/plan", { kind: "add", name: "r2" })],
    ["post", "/v1/members", await post("/v1/members", { kind: "remove", name: "r2" })],
    ["post", "/v1/members", await post("/v1/members", { kind: "set", name: "solo-1", address: "db1:9001" })],
    ["delete", "/v1/members/joining/{name}", await fetch("/v1/members/joining/r2", { method: "DELETE" })],
    ["get", "/v1/receipts/{number}", await fetch("/v1/receipts/1")],
    ["get", "/v1/epochs", await fetch("/v1/epochs")],
    ["get", "/livez", await fetch("/livez")],
    ["get", "/readyz", await fetch("/readyz")],
    ["get", "/startupz", await fetch("/startupz")],
    ["get", "/metrics", await fetch("/metrics")],
    ["get", "/openapi.json", await fetch("/openapi.json")],
    ["get", "/", await fetch("/")],
    ["get", "/console/{file}", await fetch("/console/none.js")],
  ];
}

describe("/openapi.json", () => {
  it("describes every route", async () => {
    const { fetch } = await openServer();
    const { json: document } = await fetch("/openapi.json");
    expect(document.openapi).toBe("3.1.0");
    const response = Object.entries(document.paths as Document).flatMap(([path, methods]) =>
      Object.keys(methods as object).map((method) => `${method.toUpperCase()} ${path}`),
    );
    expect(response.sort()).toEqual(ROUTES.map(({ method, path }) => `${method} ${path}`).sort());
    for (const [, methods] of Object.entries(document.paths as Document))
      for (const operation of Object.values(methods as Document) as Document[])
        expect(operation.summary).toMatch(/\.$/);
    const text = JSON.stringify(document);
    const named = new Set([...text.matchAll(/#\/components\/schemas\/(\w+)/g)].map(([, name]) => name));
    const there = Object.keys(document.components.schemas);
    expect([...named].filter((name) => !there.includes(name!))).toEqual([]);
  });

  it("matches real responses with any status", async () => {
    const open = await openServer({ members: 3, fault: { crash: 1, byzantine: 0 } });
    const { json: document } = await open.fetch("/openapi.json");
    const all = [...(await requestAll(open))];
    open.replica.refuse("no-quorum");
    all.push(...(await requestAll(open)));
    const seen = new Set<string>();
    for (const [method, path, { status, headers, json }] of all) {
      seen.add(`${method.toUpperCase()} ${path}`);
      const { responses } = document.paths[path][method];
      const response = responses[status] ?? responses.default;
      const type = (headers["content-type"] ?? "").split(";")[0]!;
      const content = response.content?.[type] ?? (status >= 400 ? responses.default.content[type] : undefined);
      expect(content, `${method} ${path} ${status} ${type}`).toBeDefined();
      if (content.schema?.$ref !== undefined) expectMatch(document, content.schema.$ref, json);
    }
    expect([...seen].sort()).toEqual(ROUTES.map(({ method, path }) => `${method} ${path}`).sort());
  });

  it("has schemas that refuse wrong and unknown fields", async () => {
    const { fetch } = await openServer();
    const { json: document } = await fetch("/openapi.json");
    const { json: status } = await fetch("/v1/status");
    const ref = "#/components/schemas/StatusReport";
    expect(() => expectMatch(document, ref, status)).not.toThrow();
    expect(() => expectMatch(document, ref, { ...status, commitIndex: "7" })).toThrow();
    expect(() => expectMatch(document, ref, { ...status, more: 1 })).toThrow();
  });
});
