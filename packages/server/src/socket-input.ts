// Reads sockets through one shared buffer. A stream allocates 64 KiB for each read, which takes longer than a small command.
//
// Node.js offers this as the option `onread`, but only for sockets that a program dials. This module sets the same fields on any
// socket. If a version of Node.js lacks them, the socket stays a plain stream.
import { Socket } from "node:net";
import { type Duplex, Readable } from "node:stream";

interface SocketInternals {
  readonly _handle?: { useUserBuffer?(buffer: Uint8Array): void } | null;
  [field: symbol]: unknown;
}

const shared = Buffer.allocUnsafeSlow(64 * 1024);
const fields = Object.getOwnPropertySymbols(new Socket());
const [BUFFER, CALLBACK] = ["kBuffer", "kBufferCb"].map((name) => fields.find((field) => field.description === name));

/**
 * Passes a socket's input to a listener, like `socket.on("data", listener)`. To avoid allocations, the input is read into one
 * buffer that all sockets share. Other listeners of the `data` event do not get all data. With `borrows`, the listener gets no
 * copy, so the bytes are valid only during the call.
 */
export function onInput(
  socket: Duplex,
  listener: (bytes: Buffer) => void,
  { borrows = false }: { readonly borrows?: boolean } = {},
): void {
  socket.on("data", listener);
  const internals = socket as unknown as SocketInternals;
  if (BUFFER === undefined || CALLBACK === undefined || internals._handle?.useUserBuffer === undefined) return;
  // With `onread`, a paused socket stops reading immediately. With the methods of a stream, it still notices when the connection
  // closes.
  const { pause, read, resume } = Readable.prototype;
  Object.assign(socket, { pause, read, resume });
  internals[BUFFER] = shared;
  internals[CALLBACK] = (length: number): boolean => {
    // During a pause, the stream keeps the data in order and limits their size.
    if (socket.readableFlowing !== true || socket.readableLength > 0) return socket.push(copyOfInput(length));
    listener(borrows ? shared.subarray(0, length) : copyOfInput(length));
    return true;
  };
  internals._handle.useUserBuffer(shared);
}

function copyOfInput(length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  shared.copy(bytes, 0, 0, length);
  return bytes;
}
