// `quorate member` against a Byzantine replica that proposes another command for the vote of the operators.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import type { MemberChangeRequest } from "@quorate/client/api";
import { expect, it, onTestFinished } from "vitest";
import { run } from "./run.ts";

it.each([
  ["add r5", "MEMBER.INVITE r5 KEY STAKE 1 TTL 3600000", true],
  ["add r5", "MEMBER.INVITE r5 KEY STAKE 9 TTL 3600000", false],
  ["add r5", "MEMBER.INVITE r6 KEY STAKE 1 TTL 3600000", false],
  ["add r5 --stake 9", "MEMBER.INVITE r5 KEY STAKE 9 TTL 3600000", true],
  ["add r5 --observer", "MEMBER.INVITE r5 KEY REPLACE r1 TTL 3600000", false],
  ["remove r1", "MEMBER.REMOVE r1 FORCE", false],
  ["remove r1 --force", "MEMBER.REMOVE r1 FORCE", true],
  ["set r1 --address a:1", "MEMBER.SET r1 STAKE 9 ADDRESS a:1", false],
])("member %s opens the vote on %s: %s", async (line, proposed, isOpened) => {
  const paths: unknown[] = [];
  const replica = createServer(async (request, response) => {
    paths.push(request.url);
    const { tokenKey = "" } = (await json(request)) as MemberChangeRequest;
    response.writeHead(request.url === "/v1/members" ? 200 : 403, { "content-type": "application/json" });
    response.end(JSON.stringify({ command: proposed.replace("KEY", tokenKey).split(" ") }));
  });
  await once(replica.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void replica.close());
  const url = `http://127.0.0.1:${(replica.address() as AddressInfo).port}`;
  const { stderr } = await run("member", ...line.split(" "), "--url", url);
  expect([paths.includes("/v1/commands"), stderr.includes("another change")]).toEqual([isOpened, !isOpened]);
});
