// A proxy must work with the replicas of the releases before and after its own.
import { waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import {
  FRAME,
  FRAME_HEAD_BYTES,
  frameBytes,
  LINK_VERSIONS,
  PART,
  SESSION_MS,
  TRAIT,
} from "../../src/server/links/proxy-protocol.ts";
import { ask, openTestProxy, type Wire } from "./open-proxy.ts";

const { highest, lowest } = LINK_VERSIONS;

it.each([
  ["the same release", lowest, highest, `["${highest}" `],
  ["a later release", highest, highest + 1, `["${highest}" `],
  ["an earlier release", lowest - 1, lowest, `["${lowest}" `],
  [
    "a release that is too new",
    highest + 1,
    highest + 2,
    `-NOPROTO the proxy has link version ${highest + 1} to ${highest + 2},`,
  ],
])("a replica chooses the highest common version for the proxy of %s", async (_, from, to, start) => {
  const { direct } = await openTestProxy();
  expect((await ask(direct, `PROXY STATUS ${from} ${to}`)).slice(0, start.length)).toBe(start);
});

it("a proxy that speaks a later version opens its links with the version that the replica has chosen", async () => {
  const { connect, links, proxy } = await openTestProxy();
  const [replica] = proxy.cluster.replicas.values();
  const askReplica = replica!.ask.bind(replica);
  replica!.ask = (...args) => askReplica(...(args[0] === "STATUS" ? args.with(2, String(highest + 1)) : args));
  replica!.linkVersion = "";
  await waitUntil(() => replica!.linkVersion !== "");
  expect([await ask(await connect(), "INCR n"), requestsOf(links[0]!)[0]]).toEqual([
    ":1",
    expect.stringMatching(` ${highest}$`),
  ]);
});

const requestsOf = ({ sent }: Wire): readonly string[] =>
  sent
    .split(/\*\d+\r\n/)
    .slice(1)
    .map((request) =>
      request
        .replace(/\$\d+\r\n/g, "")
        .replaceAll("\r\n", " ")
        .trimEnd(),
    )
    .filter((request) => request !== "PROXY MEMBERS");

/** Leaves out the frames whose places depend on timing. */
function framesOf({ received }: Wire): readonly string[] {
  const frames: string[] = [];
  for (let at = 0; at < received.length; at += frameBytes(received, at))
    if (![FRAME.beat, FRAME.members, FRAME.position].some((type) => type === received[at]))
      frames.push(
        `${received[at]} ${JSON.stringify(received.slice(at + FRAME_HEAD_BYTES, at + frameBytes(received, at)))}`,
      );
  return frames;
}

// If this fails for a released version, add a version instead of changing the file: docs/contributing/releases.md.
it("the proxy and the replica hold the kept conversation of their highest version", async () => {
  const { connect, direct, links, replica } = await openTestProxy({
    clusterMode: { advertise: { host: "proxy", port: 6380 } },
  });
  await ask(direct, "ACL SETUSER ann on >secret ~* &* +@all");
  const status = await ask(direct, `PROXY STATUS ${highest} ${highest}`);
  const client = await connect();
  const replaceLink = async (): Promise<void> => {
    const count = links.length;
    links.at(-1)!.destroy();
    await waitUntil(() => links[count]?.sent.includes("RESTORED") === true);
  };
  for (const line of ["AUTH ann secret", "SELECT 1", "INCR n", "WATCH n", "MULTI", "INCR n"]) await ask(client, line);
  await replaceLink();
  for (const line of ["EXEC", "GET n", "SUBSCRIBE news"]) await ask(client, line);
  await ask(direct, "PUBLISH news first");
  await client.reply();
  await replaceLink();
  await ask(direct, "PUBLISH news second");
  await client.reply();
  const lines = [
    ...Object.entries({ FRAME, PART, TRAIT, SESSION_MS }).map(([name, value]) => `${name} ${JSON.stringify(value)}`),
    `status ${status.replace(/"(current|behind)"/, "LAG").replace(/"\d+" "open"/, 'COMMIT "open"')}`,
    ...links.flatMap((link) => [
      "",
      ...requestsOf(link).map((line) => `> ${line}`),
      ...framesOf(link).map((line) => `< ${line}`),
    ]),
  ];
  const text = `${lines.join("\n")}\n`
    .replaceAll(replica.genesis.clusterId, "CLUSTER")
    .replace(/[0-9a-f]{8}-[0-9a-f-]{27}/g, "RANDOM")
    .replace(/\b\d+\.\d+\.\w+/g, "SESSION")
    .replace(/(?<=RESTORED )\d+/g, "COMMIT")
    .replace(/(?<=PROXY WATCH 1 )\d+/g, "REVISION");
  await expect(text).toMatchFileSnapshot(`testdata/link-${highest}.txt`);
});
