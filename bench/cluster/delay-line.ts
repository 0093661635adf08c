// Passes IP packets between the devices `wan` of several network namespaces, with a delay and with losses. Not every kernel has netem.
//
// The arguments name the namespaces. The n-th one gets the packets whose destination address ends in n. Each line of the standard input
// is a JSON matrix of `Path`s by sender and receiver. The process ends when that input closes.
import { dlopen } from "node:ffi";
import { constants, openSync, readSync, writeSync } from "node:fs";
import type { Path } from "./wide-network.ts";

const TUNSETIFF = 0x4004_54can;
/** IFF_TUN and IFF_NO_PI: the device carries bare IP packets. */
const TUN_FLAGS = 0x1001;
const NAME_BYTES = 16;
const POLLIN = 1;
/** The size of a `struct pollfd`, and the offsets of its events. */
const POLL = { bytes: 8, wanted: 4, happened: 6 };
const IPV4 = 4;
const LAST_DESTINATION_BYTE = 19;
const WAIT_MS_MAX = 500;

const { ioctl, ppoll, setns } = dlopen("libc.so.6", {
  setns: { arguments: ["i32", "i32"], return: "i32" },
  ioctl: { arguments: ["i32", "u64", "pointer"], return: "i32" },
  ppoll: { arguments: ["pointer", "u64", "pointer", "pointer"], return: "i32" },
}).functions;

function openDevice(namespace: string): number {
  if (setns(openSync(`/var/run/netns/${namespace}`, "r"), 0) !== 0) throw new Error(`cannot enter ${namespace}`);
  const device = openSync("/dev/net/tun", constants.O_RDWR);
  const request = Buffer.alloc(40);
  request.write("wan");
  request.writeUInt16LE(TUN_FLAGS, NAME_BYTES);
  if (ioctl(device, TUNSETIFF, request) !== 0) throw new Error(`cannot open the device wan of ${namespace}`);
  return device;
}

const devices = process.argv.slice(2).map(openDevice);
const files = [...devices, 0];
const polled = Buffer.alloc(POLL.bytes * files.length);
for (const [at, file] of files.entries()) {
  polled.writeInt32LE(file, POLL.bytes * at);
  polled.writeInt16LE(POLLIN, POLL.bytes * at + POLL.wanted);
}
const timeout = Buffer.alloc(16);
const input = Buffer.alloc(64 * 1024);
/** For each sender and receiver, the packets on their way, oldest first. */
const queues = devices.map(() => devices.map((): { readonly bytes: Buffer; readonly at: number }[] => []));
let paths: readonly (readonly Path[])[] = [];
let text = "";

/** Delivers the packets that are due, and returns the time until the next one. */
function deliver(now: number): number {
  let waitMs = WAIT_MS_MAX;
  for (const row of queues)
    for (const [to, queue] of row.entries()) {
      while (queue.length > 0 && queue[0]!.at <= now) writeSync(devices[to]!, queue.shift()!.bytes);
      if (queue.length > 0) waitMs = Math.min(waitMs, queue[0]!.at - now);
    }
  return waitMs;
}

function take(from: number, packet: Buffer): void {
  const to = packet[LAST_DESTINATION_BYTE]! - 1;
  const path = packet[0]! >> 4 === IPV4 ? paths[from]?.[to] : undefined;
  if (path !== undefined && Math.random() >= path.loss)
    queues[from]![to]!.push({ bytes: Buffer.from(packet), at: performance.now() + path.delayMs });
}

function configure(chunk: Buffer): void {
  if (chunk.length === 0) process.exit(0);
  const lines = (text + chunk.toString()).split("\n");
  text = lines.pop()!;
  for (const line of lines) paths = JSON.parse(line);
}

for (;;) {
  timeout.writeBigInt64LE(BigInt(Math.ceil(1e6 * deliver(performance.now()))), 8);
  if (ppoll(polled, BigInt(files.length), timeout, null) <= 0) continue;
  for (const [at, file] of files.entries()) {
    if (polled.readInt16LE(POLL.bytes * at + POLL.happened) === 0) continue;
    const bytes = input.subarray(0, readSync(file, input));
    if (at < devices.length) take(at, bytes);
    else configure(bytes);
  }
}
