// The transport gives the verdicts and the values that docs/reference/vectors.json has for first frames and for copies.
import { fromHex, type Genesis, genesisHash, toHex } from "@quorate/core";
import { readVectors } from "@quorate/test-kit/specification";
import { expect, it } from "vitest";
import { createNodeCrypto } from "../../src/crypto/node-crypto.ts";
import { newPeerCounters, REFUSALS } from "../../src/transport/facts.ts";
import { decodeAnswer, HELLO_BYTES_MAX } from "../../src/transport/hello.ts";
import { LaneLimit } from "../../src/transport/lane-limit.ts";
import { Lanes, type LaneWire } from "../../src/transport/lanes.ts";

const { cases, graphs } = readVectors();
const LANE_USES = [undefined, "allowed", "wanted", "lane"];

function clusterOf(graph: string | undefined) {
  const file = graphs.find(({ name }) => name === graph)!.genesis as Genesis;
  const members = file.members.map((member) => ({ ...member, publicKey: fromHex(String(member.publicKey)) }));
  return {
    clusterId: file.clusterId,
    genesisHash: genesisHash({ ...file, members }, createNodeCrypto({ publicKeys: [] })),
  };
}

it.each(cases.filter(({ type }) => type === "hello"))(
  "the transport agrees with the vector for $name",
  ({ graph, input, value }) => {
    const bytes = fromHex(input as string);
    const answer = bytes.length > HELLO_BYTES_MAX ? "oversize" : decodeAnswer(bytes, clusterOf(graph));
    const { attempt, bulk, lanes = 0, refusal, start } = (value ?? {}) as Record<string, number | undefined>;
    if (value === undefined) expect(typeof answer === "string" || "isInquiry" in answer).toBe(true);
    else if (refusal !== undefined) expect(answer).toEqual({ refused: REFUSALS[refusal - 1] ?? "malformed" });
    else expect(answer).toEqual({ channel: bulk ? "bulk" : "blocks", boot: start, attempt, lanes: LANE_USES[lanes] });
  },
);

it.each(cases.filter(({ type }) => type === "copy"))("a lane agrees with the vector for $name", ({ input, value }) => {
  const frames: [number, string][] = [];
  let isValid = true;
  const lanes = new Lanes(newPeerCounters(), new LaneLimit(), {
    frame: (bytes) => void frames.push([frames.length, toHex(bytes)]),
    violated: () => (isValid = false),
  });
  const wire = { send() {}, flush() {}, resume() {} } as unknown as LaneWire;
  lanes.add(wire);
  const bytes = fromHex(input as string);
  if (bytes.length > wire.frameBytesMax) wire.owner.ended("oversize", "");
  else wire.owner.frame(bytes);
  expect(isValid ? frames : undefined).toEqual((value as { frames: unknown } | undefined)?.frames);
});
