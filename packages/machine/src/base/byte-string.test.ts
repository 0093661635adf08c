import { expect, it, onTestFinished, vi } from "vitest";
import { byteString, bytesOf } from "./byte-string.ts";

it("bytesOf copies each byte, and gives Node.js's latin1Write no array that lies in V8's heap", () => {
  const write = vi.spyOn(Buffer.prototype as { latin1Write(this: Uint8Array): number }, "latin1Write");
  onTestFinished(() => write.mockRestore());
  for (const length of [0, 1, 64, 65, 256]) {
    const bytes = Uint8Array.from({ length }, (_, index) => 255 - index);
    expect(bytesOf(byteString(bytes))).toEqual(bytes);
  }
  expect(write.mock.contexts.map(({ length }) => length)).toEqual([65, 256]);
});
