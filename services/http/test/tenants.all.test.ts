import { waitUntil } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { openServer } from "./open-server.ts";
import { watch } from "./watch-stream.ts";

const headers = { authorization: `Basic ${btoa("ann:secret")}` };

describe("a watch of a tenant", () => {
  it("ends if the tenant has no steps to read a value, and leaves none out", async () => {
    const open = await openServer();
    for (const line of [
      "TENANT.SET shop STEPS 1000",
      "USER.RULES root",
      "USER.SET ann PASSWORD secret +@all TENANT shop",
    ])
      expect((await open.command(...line.split(" "))).status).toBe(200);
    const stream = await watch(open, "?values=true", headers);
    for (const words of [
      ["EVAL_RO", "for i = 1, 100000 do end", "0"],
      ["SET", "a", "1"],
    ])
      expect((await open.fetch("/v1/commands", { method: "POST", headers, json: { words } })).status).toBe(200);
    await waitUntil(() => stream.events.length > 1);
    expect(stream.events.slice(1)).toMatchObject([{ kind: "end", code: "unavailable" }]);
    expect(stream.lastId).toBe("1");
  });
});
