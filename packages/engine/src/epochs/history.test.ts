import { expect, it } from "vitest";
import { History } from "./history.ts";

it("the history for followers does not keep the shared buffer of a short block", () => {
  const history = new History({ machine: { index: 0, apply: () => "working" } } as never, 2 ** 20, () => undefined);
  history.isFollowed = true;
  history.apply({ index: 1, blocks: [{ payload: new Uint8Array(8192).subarray(5, 7).fill(1) }] } as never);
  expect(new Uint8Array(history.partial!.blocks[0]!.payload.buffer)).toEqual(Uint8Array.of(1, 1));
});
