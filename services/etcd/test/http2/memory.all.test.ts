// Compares the memory that connections report with the memory that they really keep.
import { createRng } from "@quorate/sim";
import { SEED, usedBytes } from "@quorate/test-kit";
import { expect, it } from "vitest";
import {
  data,
  errorsIn,
  field,
  frame,
  HANDSHAKE,
  headers,
  initialWindow,
  join,
  NEWEST_ENTRY,
  PING,
  POST,
  repeat,
  reset,
  streams,
  tableField,
} from "./raw-frames.ts";
import { IGNORE, TestHost } from "./test-host.ts";

const CONNECTIONS = 200;
/** Compiled code and the test runner also change the measured memory. */
const NOISE_BYTES = 500_000;

let names = 0;
const newFields = (count: number, encode: typeof field): Buffer =>
  join(...Array.from({ length: count }, () => encode(`n${(names++).toString(36)}`, "ab")));

const rng = createRng(SEED);
const randomField = (): Buffer => field(rng.integer(2000).toString(rng.pick([10, 36])), "");

/** Returns a connection whose server keeps all headers, reads no body, and answers with short views of large buffers. */
function stalledHost(): TestHost {
  const host = new TestHost((head, stream) => {
    stream.listen({ ...IGNORE, onClose: () => head });
    stream.pause();
    for (let count = Number(head.headers["writes"] ?? 0); count > 0; count--)
      stream.write(Buffer.allocUnsafeSlow(2000).subarray(0, 70));
  });
  host.exchange(HANDSHAKE, initialWindow(0));
  return host;
}

it.each<[string, () => Buffer]>([
  ["open streams", () => streams(50, (id) => headers(id, POST))],
  [
    "closed streams",
    () =>
      join(
        streams(300, (id) => headers(id, POST)),
        streams(300, reset),
      ),
  ],
  ["many short headers", () => headers(1, POST, newFields(350, field))],
  ["numbers as header names", () => headers(1, POST, field("1023", ""), field("2570", ""))],
  ["random header names", () => streams(20, (id) => headers(id, POST, ...Array.from({ length: 6 }, randomField)))],
  ["a repeated header", () => headers(1, POST, tableField("a", "b"), repeat(NEWEST_ENTRY, 450))],
  ["a full table", () => join(headers(1, POST, newFields(120, tableField)), reset(1))],
  ["an unfinished frame", () => data(1, Buffer.alloc(16_000)).subarray(0, -1)],
  ["an unfinished header block", () => frame("HEADERS", 0, 1, Buffer.alloc(16_000))],
  ["an unread body", () => join(headers(1, POST), repeat(data(1, "a".repeat(40)), 1000))],
  ["unsent responses", () => headers(1, POST, field("writes", "200"))],
  ["unsent control frames", () => repeat(PING, 1000)],
])("connections with %s keep no more memory than they report", (_, input) => {
  const hosts = Array.from({ length: CONNECTIONS }, stalledHost);
  const before = usedBytes();
  for (const host of hosts) host.send(input());
  const keptBytes = usedBytes() - before;
  expect(hosts.some(({ connection }) => connection.isOver)).toBe(false);
  expect(keptBytes).toBeLessThan(hosts.reduce((sum, { heldBytes }) => sum + heldBytes, NOISE_BYTES));
});

it("a connection ends when 16 MiB of control frames are unread", () => {
  expect(errorsIn(stalledHost().exchange(repeat(PING, 1_000_000)))).toEqual(["GOAWAY ENHANCE_YOUR_CALM"]);
});
