import { expect, it } from "vitest";
import { FORWARDED } from "../frame-kinds.ts";
import { Forwarder } from "./forwarder.ts";

const MIB = 2 ** 20;

function observer() {
  const applied = { index: 0, isPartial: false };
  const results: string[] = [];
  const forwarder = new Forwarder({
    loop: { now: () => 0 } as never,
    waitingBytesMax: MIB,
    upstreams: () => [0],
    isByzantine: () => true,
    applied: () => applied,
    setClock: () => undefined,
    send: () => undefined,
  });
  let id = 0;
  const exchange = (outcome: "done" | "more", bytes: Uint8Array): void => {
    forwarder.forward(Uint8Array.of(1), ({ kind }) => results.push(kind));
    forwarder.run(0);
    forwarder.received(0, { kind: FORWARDED, id: ++id, index: 1, time: 0, aheadMs: 0, outcome, bytes });
    forwarder.run(0);
  };
  return { applied, exchange, results };
}

it("an observer gives up a reply that arrives in short pieces", () => {
  const { exchange, results } = observer();
  exchange("more", Uint8Array.of(1));
  expect(results).toEqual(["unknown"]);
});

it("an observer drops large replies while 128 MiB of replies wait for their commits", () => {
  const { applied, exchange, results } = observer();
  const large = new Uint8Array(MIB);
  for (let count = 0; count <= 128; count++) exchange("done", large);
  exchange("done", Uint8Array.of(1));
  expect(results.splice(0)).toEqual(["unknown"]);
  applied.index = 1;
  exchange("done", large);
  expect(results).toEqual(new Array(130).fill("done"));
});
