import { expect, it } from "vitest";
import { openServer } from "./open-server.ts";

it("every user may list the members, and only administrators may change them", async () => {
  const { command, fetch } = await openServer({ name: "r1" });
  const root = "r".repeat(32);
  const ann = "a".repeat(32);
  const as = (token: string) => ({ headers: { authorization: `Bearer ${token}` } });
  await command("USER.SET", "root", "TOKEN", root, "+@all");
  const words = ["USER.SET", "ann", "TOKEN", ann, "+@read", "+@write"];
  expect((await fetch("/v1/commands", { method: "POST", json: { words }, ...as(root) })).status).toBe(200);
  const change = { method: "POST", json: { kind: "set", name: "r1", address: "db1:9001" } };
  expect((await fetch("/v1/members")).status).toBe(401);
  expect((await fetch("/v1/members", { ...change, ...as(ann) })).status).toBe(403);
  expect((await fetch("/v1/members/joining/x", { method: "DELETE", ...as(ann) })).status).toBe(403);
  expect((await fetch("/v1/members", as(ann))).json).toMatchObject({ epoch: 0, members: [{ name: "r1" }] });
  expect((await fetch("/v1/members", { ...change, ...as(root) })).json).toMatchObject({ epoch: 1, invitation: null });
});
