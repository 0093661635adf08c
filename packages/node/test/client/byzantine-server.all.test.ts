// A Byzantine server: a proxy that changes requests to a correct replica, or its responses.
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { type Client, connect } from "@quorate/client";
import type { CommandRequest } from "@quorate/client/api";
import { describe, expect, it, onTestFinished } from "vitest";
import { openRealCluster } from "./real-cluster.ts";

interface ByzantineServer {
  readonly url: string;
  /** The number of requests and responses that the proxy has altered. */
  alterations: number;
  alters: (request: CommandRequest) => CommandRequest;
  answers: (path: string, original: unknown) => unknown;
}

async function startByzantineServer(target: string): Promise<ByzantineServer> {
  const server = createServer(async (request, response) => {
    const body = await text(request);
    const posted = request.method === "POST" && request.url === "/v1/commands";
    const sent = posted ? JSON.stringify(byzantine.alters(JSON.parse(body) as CommandRequest)) : body;
    const answer = await fetch(target + request.url!, {
      method: request.method!,
      headers: { "content-type": "application/json" },
      ...(sent === "" ? {} : { body: sent }),
    });
    const original: unknown = await answer.json();
    const altered = JSON.stringify(byzantine.answers(request.url!, original));
    if (altered !== JSON.stringify(original)) byzantine.alterations++;
    response.writeHead(altered === JSON.stringify(original) ? answer.status : 200, {
      "content-type": "application/json",
    });
    response.end(altered);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => {
    server.closeAllConnections();
    server.close();
  });
  const byzantine: ByzantineServer = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    alterations: 0,
    alters: (request) => request,
    answers: (_, original) => original,
  };
  return byzantine;
}

async function text(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  for await (const chunk of request) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks).toString();
}

describe("a client with a Byzantine server among the replicas", () => {
  it("accepts no forged answer, and completes its commands", async () => {
    const cluster = await openRealCluster({ replicas: 4, byzantine: 1 });
    const byzantine = await startByzantineServer(cluster.urls[0]!);
    const urls = [byzantine.url, ...cluster.urls.slice(1)];
    const target = connect(cluster.urls[3]!, { byzantine: 0 });
    const behaviours: readonly Partial<ByzantineServer>[] = [
      { answers: (path, original) => (path.startsWith("/v1/ops") ? { state: "applied", reply: "x" } : original) },
      {
        answers: (path) =>
          path === "/v1/commands" ? { outcome: "committed", reply: 99, index: 1 } : { state: "pending" },
      },
      { answers: () => ({ outcome: "rejected", code: "WRONGTYPE", message: "no", state: "rejected" }) },
      {
        alters: (request) => {
          if (request.session === undefined) return request;
          byzantine.alterations++;
          return { ...request, words: ["SET", "stolen", "yes"] };
        },
      },
      {
        alters: (request) => {
          if (request.words[0] !== "SESSION.OPEN") return request;
          byzantine.alterations++;
          return { words: ["SESSION.OPEN"] };
        },
      },
    ];
    let count = 0;
    for (const behaviour of behaviours) {
      Object.assign(
        byzantine,
        { alters: (it: CommandRequest) => it, answers: (_: string, it: unknown) => it, alterations: 0 },
        behaviour,
      );
      // The client starts with a random replica: repeat until it is the Byzantine server.
      for (let round = 0; round < 4 || (byzantine.alterations === 0 && round < 40); round++) {
        const client: Client = connect(urls, {
          byzantine: 1,
          followMembers: false,
          timeoutMs: 20_000,
          attemptMs: 1_000,
        });
        expect(await client.incr("n")).toBe(++count);
        expect(await client.get("n")).toBe(String(count));
        const lease = await client.lock("server");
        expect(await lease.fenced.set("room", String(count))).toBe(true);
        expect(await lease.release()).toBe(true);
        await client.close();
      }
      expect(byzantine.alterations).toBeGreaterThan(0);
    }
    expect(await target.get("stolen")).toBeNull();
    expect(await target.get("n")).toBe(String(count));
    expect(await target.get("room")).toBe(String(count));
    await target.close();
  });
});
