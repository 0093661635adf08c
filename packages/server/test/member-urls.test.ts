import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import { expect, it, onTestFinished, vi } from "vitest";
import { MemberUrls } from "../src/member-urls.ts";

it.each([
  ["https", "http"],
  ["http", "https"],
] as const)("an %s server omits the URL of a member that reports the scheme %s", async (scheme, other) => {
  const replica = createSoloReplica({ members: 3 });
  onTestFinished(() => replica.close());
  vi.spyOn(replica.peers, "linked", "get").mockReturnValue([1, 2]);
  vi.spyOn(replica.peers, "request").mockImplementation(
    async (_, member) => `${member === 1 ? scheme : other}://127.0.0.1:8001`,
  );
  const urls = new MemberUrls({ replica, service: "http", scheme, hostName: undefined, others: new Map() });
  const found = await Promise.all(replica.epoch.members.slice(1).map((member) => urls.of(member, "")));
  expect(found).toEqual([`${scheme}://127.0.0.1:8001`, undefined]);
});
