// The controls that break a local cluster.
import type { MemberCondition } from "@quorate/client/api";
import { describe, expect, it } from "vitest";
import { openServer } from "./open-server.ts";

const running = { isRunning: true, isFrozen: false, isCut: false, isSlow: false, isEquivocating: false };

function controls(conditions: readonly MemberCondition[] | undefined) {
  const caused: string[] = [];
  return {
    caused,
    faults: {
      conditions,
      freePlace: 2,
      join: () => undefined,
      cancel: () => undefined,
      cause: (member: string, fault: string) => void caused.push(`${fault} ${member}`),
    },
  };
}

describe("POST /v1/faults", () => {
  const kill = { method: "POST", json: { member: "solo-1", fault: "kill" } };

  it("does not exist unless a local cluster runs the replica", async () => {
    const { caused, faults } = controls(undefined);
    for (const options of [{}, { faults }]) {
      const { fetch } = await openServer(options);
      expect((await fetch("/v1/faults", kill)).status).toBe(404);
      expect((await fetch("/v1/cluster")).json.conditions).toBeNull();
    }
    expect(caused).toEqual([]);
  });

  it("causes faults of known members in a local cluster", async () => {
    const { caused, faults } = controls([{ name: "solo-1", ...running }]);
    const { fetch } = await openServer({ faults });
    expect((await fetch("/v1/faults", kill)).status).toBe(200);
    expect((await fetch("/v1/faults", { method: "POST", json: { member: "x", fault: "kill" } })).status).toBe(400);
    expect((await fetch("/v1/faults", { method: "POST", json: { member: "solo-1", fault: "burn" } })).status).toBe(400);
    expect(caused).toEqual(["kill solo-1"]);
  });

  it("needs the permission to manage users", async () => {
    const { caused, faults } = controls([{ name: "solo-1", ...running }]);
    const { command, fetch } = await openServer({ faults });
    const root = "r".repeat(32);
    const ann = "a".repeat(32);
    expect((await command("USER.SET", "root", "TOKEN", root, "+@all")).status).toBe(200);
    const as = (token: string) => ({ authorization: `Bearer ${token}` });
    const words = ["USER.SET", "ann", "TOKEN", ann, "+@read"];
    expect((await fetch("/v1/commands", { method: "POST", json: { words }, headers: as(root) })).status).toBe(200);
    expect((await fetch("/v1/faults", kill)).status).toBe(401);
    expect((await fetch("/v1/faults", { ...kill, headers: as(ann) })).status).toBe(403);
    expect(caused).toEqual([]);
    expect((await fetch("/v1/faults", { ...kill, headers: as(root) })).status).toBe(200);
  });
});
