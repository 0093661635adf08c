import { firstEpoch } from "@quorate/core";
import type { PeerServer } from "@quorate/server";
import { expect, it } from "vitest";
import { FirstLinks } from "./first-links.ts";

const epoch = firstEpoch({
  fault: { crash: 1, byzantine: 0 },
  members: [..."abc"].map((name) => ({ name, stake: 1, publicKey: new Uint8Array() })),
});

/**
 * Creates the `FirstLinks` of member a, the object that decides which links a starting member must still wait for before it is
 * ready. Member a has a link to member b, but none to member c. When a asks b which members it reaches, b replies with `answer`.
 */
async function started(answer: unknown) {
  const world = { now: 0, linked: [1], answer };
  let server: PeerServer | undefined;
  const links = new FirstLinks(
    {
      linked: world.linked,
      serve(_, served) {
        server = served;
        return () => undefined;
      },
      request: async () => world.answer,
    },
    { monotonic: () => world.now },
  );
  server!.up(1);
  expect(links.missing(epoch, 0)).toEqual(["c"]);
  const missing = async () => {
    links.missing(epoch, 0);
    await Promise.resolve();
    return links.missing(epoch, 0);
  };
  return { world, missing };
}

it("a member waits for a link that another member has, and only after its start", async () => {
  const { missing, world } = await started([0, 2]);
  expect(await missing()).toEqual(["c"]);
  world.linked.push(2);
  expect(await missing()).toEqual([]);
  world.linked.pop();
  expect(await missing()).toEqual([]);
});

it.each([[[0]], [undefined]])("a member does not wait if its peer answers %j", async (answer) => {
  expect(await (await started(answer)).missing()).toEqual([]);
});

it.each([
  { now: 1_000, answer: [0] },
  { now: 60_000, answer: [0, 2] },
])("a member stops waiting at $now ms if its peer answers $answer", async (later) => {
  const { missing, world } = await started([0, 2]);
  expect(await missing()).toEqual(["c"]);
  Object.assign(world, later);
  expect(await missing()).toEqual([]);
});
