// Tries the private interfaces of Node.js that Quorate relies on. docs/contributing/node-internals.md lists them.
//
// Any release of Node.js may change them. Without this check, a replica would then start as usual, but lack a limit, serve no client
// of TLS, or compute other results than its peers.
import { byteString, bytesOf } from "@quorate/machine";
import { garbageCollector } from "../gate/measured-memory.ts";
import { tryPlainSockets } from "./plain-trials.ts";
import { withSocketPair } from "./socket-pair.ts";
import { tryOverflows } from "./stack.ts";
import { tryHandshakeLimit, tryTlsConnection } from "./tls-trials.ts";
import { demand, tryInterface } from "./trial.ts";

/** A trial may rely on the interfaces that earlier ones have tried, so the first failure names the cause. */
const SOCKET_TRIALS = [tryPlainSockets, tryTlsConnection, tryHandshakeLimit];

let checking: Promise<void> | undefined;

/**
 * Rejects with a `ConfigurationError` that names the interface, if one of them does not work. Await it before a port is opened or
 * dialed. After one success, further calls do no work.
 */
export function checkNode(): Promise<void> {
  checking ??= runTrials().catch((error: unknown) => {
    // The cause may pass, for example a lack of file descriptors.
    checking = undefined;
    throw error;
  });
  return checking;
}

async function runTrials(): Promise<void> {
  for (const trial of SOCKET_TRIALS) await withSocketPair(trial);
  await tryInterface("the message of a stack overflow", tryOverflows);
  await tryInterface("latin1Slice, latin1Write and hexSlice of Buffer", tryEncodings);
  // The trial collects nothing, because that could take long in a program that embeds a replica.
  await tryInterface("the flag --expose-gc of V8", garbageCollector);
  await tryInterface("process.reallyExit", () =>
    demand(typeof Reflect.get(process, "reallyExit") === "function", "it is missing"),
  );
}

/** The state machine calls these methods on arrays that are no buffers. Without them, it uses the slower code for browsers. */
function tryEncodings(): void {
  const view = Uint8Array.of(1, 0, 0x80, 0xff, 1).subarray(1, 4);
  demand(byteString(view) === "\0\x80\xff", "bytes change in latin1Slice");
  // A short string would be copied by a loop.
  demand(bytesOf("\x80\xff".repeat(64)).join("") === "128255".repeat(64), "bytes change in latin1Write");
  const hex: unknown = Reflect.get(Buffer.prototype, "hexSlice")?.call(view);
  demand(hex === undefined || hex === "0080ff", "bytes change in hex");
}
