// The trials of the code that limits the work of TLS. Their connections use a pre-shared key, which is cheaper than certificates.
import { createCipheriv, createHmac } from "node:crypto";
import type { Socket } from "node:net";
import { connect, createSecureContext, type SecureContext, TLSSocket, type TLSSocketOptions } from "node:tls";
import {
  closeAfterTlsError,
  divertTlsReads,
  LONG_HANDSHAKE,
  limitServerHandshake,
  restartReading,
  sliceOutput,
  stopReading,
  TLS_CALLS,
  type TlsReadListener,
  tcpOf,
} from "../socket-input.ts";
import { eventually, type SocketPair, send } from "./socket-pair.ts";
import { demand, tryInterface } from "./trial.ts";

/** No handshake of a trial reaches this limit. */
const AMPLE_BYTES = 16 * 1024;
/** The key protects nothing, because both ends are in this process. */
const PSK = Buffer.alloc(32, 1);
let secureContext: SecureContext | undefined;

/** One end of a TLS connection, and the events that it has had. */
class End {
  readonly socket: TLSSocket;
  /** The secrets that `keylog` has reported, by their labels. */
  readonly secrets = new Map<string, Buffer>();
  isSecure = false;
  error: Error | undefined;
  text = "";

  constructor(socket: TLSSocket) {
    // A stream reads the stack of its error. For that, Node.js would parse the source map, which takes as long as all trials.
    const destroy = socket.destroy.bind(socket);
    socket.destroy = (error) => {
      this.error ??= error;
      return destroy();
    };
    this.socket = socket
      .on("secure", () => (this.isSecure = true))
      .on("error", (error) => (this.error ??= error))
      .on("keylog", (line) => {
        const [label = "", , secret = ""] = String(line).trim().split(" ");
        this.secrets.set(label, Buffer.from(secret, "hex"));
      })
      .on("data", (bytes) => (this.text += bytes));
  }
}

/** With `ca`, Node.js does not load its root certificates, which would take longer than all trials. */
const contextOfTrials = (): SecureContext =>
  (secureContext ??= createSecureContext({
    ca: [],
    ciphers: "TLS_AES_128_GCM_SHA256",
    ecdhCurve: "X25519",
    minVersion: "TLSv1.3",
    maxVersion: "TLSv1.3",
  }));

function accept(socket: Socket): End {
  const options = { isServer: true, secureContext: contextOfTrials(), pskCallback: () => PSK };
  return new End(closeAfterTlsError(new TLSSocket(socket, options as TLSSocketOptions)));
}

function dial(socket: Socket): End {
  const pskCallback = () => ({ psk: PSK, identity: "trial" });
  return new End(
    connect({ socket, secureContext: contextOfTrials(), pskCallback, checkServerIdentity: () => undefined }),
  );
}

const HANDSHAKE_HOOKS = "_init and _handle.onhandshakestart of tls.TLSSocket";
const DIVERSION = "consume, unconsume and kOnExecute of the HTTPParser in _http_common";

/** One connection serves many trials, because a handshake takes longer than all of them. */
export async function tryTlsConnection({ accepted, dialed }: SocketPair): Promise<void> {
  let helloBytes: number | undefined;
  let divertedReads = 0;
  const listener: TlsReadListener = {
    onHandshakeRead: () => (helloBytes ??= accepted.bytesRead),
    onRead(decrypt) {
      divertedReads++;
      decrypt();
    },
  };
  const divert = await tryInterface(HANDSHAKE_HOOKS, () =>
    divertTlsReads(accepted, { bytesMax: AMPLE_BYTES }, listener),
  );
  const server = await tryInterface(HANDSHAKE_HOOKS, () => accept(accepted));
  await tryInterface("_parent of tls.TLSSocket", () =>
    demand(tcpOf(server.socket) === accepted, "it is not the socket below"),
  );
  // The handshake calls these methods in callbacks, where an exception would end the process.
  for (const [name, call] of Object.entries(TLS_CALLS)) await tryInterface(name, () => call(server.socket, accepted));

  const client = dial(dialed);
  limitServerHandshake(client.socket, AMPLE_BYTES);
  await tryInterface(HANDSHAKE_HOOKS, async () => {
    await eventually(() => helloBytes !== undefined, "a handshake begins unnoticed");
    demand(helloBytes! > 0, "the bytes of a hello are not counted");
  });

  let records = 0;
  const sendRecord = (text: string): Promise<void> => {
    records++;
    return send(client.socket, text);
  };
  const arrival = (text: string): Promise<void> =>
    eventually(() => server.text.endsWith(text), "the input does not arrive");

  await tryInterface(DIVERSION, async () => {
    await eventually(() => server.isSecure && client.isSecure, "the handshake does not end");
    await sendRecord("diverted");
    await arrival("diverted");
    demand(divertedReads === 1, "TLS keeps the reads");
    divert(false);
    await sendRecord("direct");
    await arrival("direct");
    demand(divertedReads === 1, "TLS does not get the reads back");
  });

  await tryInterface("_handle.readStop, readStart and reading of net.Socket", async () => {
    stopReading(accepted);
    await sendRecord("late");
    demand(!server.text.endsWith("late"), "the socket does not stop reading");
    restartReading(accepted);
    await arrival("late");
  });

  await tryInterface("_write and _writev of tls.TLSSocket", async () => {
    const sizes: number[] = [];
    sliceOutput(server.socket, 4, (bytes) => sizes.push(bytes));
    server.socket.write("one");
    server.socket.cork();
    for (const part of ["two", "three"]) server.socket.write(part);
    server.socket.uncork();
    await eventually(() => client.text === "onetwothree", "the output does not arrive");
    demand(sizes.join() === "3,4", "the output bypasses them");
  });

  await tryInterface("the event keylog for key updates", async () => {
    const secret = client.secrets.get("CLIENT_TRAFFIC_SECRET_0");
    demand(secret !== undefined, "the handshake has reported no secret");
    const before = server.secrets.size;
    dialed.write(keyUpdate(secret, records));
    await eventually(() => server.secrets.size > before, "a key update goes unnoticed");
  });

  await tryInterface("the event _tlsError of tls.TLSSocket", async () => {
    dialed.write(keyUpdate(PSK, 0));
    await eventually(() => server.error !== undefined && server.socket.destroyed, "a broken record goes unnoticed");
  });
}

export function tryHandshakeLimit({ accepted, dialed }: SocketPair): Promise<void> {
  return tryInterface("the event keylog after a hello", async () => {
    const limits = { bytesMax: AMPLE_BYTES, afterHelloMax: 1 };
    divertTlsReads(accepted, limits, { onHandshakeRead() {}, onRead: (decrypt) => decrypt() });
    const server = accept(accepted);
    dial(dialed);
    await eventually(() => server.error?.message === LONG_HANDSHAKE, "a handshake exceeds its limit");
  });
}

const HANDSHAKE = 22;
const APPLICATION_DATA = 23;
const KEY_UPDATE = 24;
const TAG_BYTES = 16;

/** Returns a key update as a record with this sequence number (RFC 8446, sections 5 and 7.3). Node.js cannot send one. */
function keyUpdate(secret: Buffer, sequence: number): Buffer {
  const expand = (label: string, length: number): Buffer => {
    const name = Buffer.from(`tls13 ${label}`);
    const info = Buffer.of(0, length, name.length, ...name, 0, 1);
    return createHmac("sha256", secret).update(info).digest().subarray(0, length);
  };
  const content = Buffer.of(KEY_UPDATE, 0, 0, 1, 0, HANDSHAKE);
  const head = Buffer.of(APPLICATION_DATA, 3, 3, 0, content.length + TAG_BYTES);
  const nonce = expand("iv", 12);
  nonce[11]! ^= sequence;
  const cipher = createCipheriv("aes-128-gcm", expand("key", 16), nonce).setAAD(head);
  return Buffer.concat([head, cipher.update(content), cipher.final(), cipher.getAuthTag()]);
}
