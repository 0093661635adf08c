// A client of TLS 1.3 that writes its own records, because no library sends the records that an attacker would.
import { createCipheriv, createHmac } from "node:crypto";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { type ConnectionOptions, connect } from "node:tls";

const ALERT = 21;
const HANDSHAKE = 22;
const DATA = 23;
const TAG_BYTES = 16;

export interface TlsRecords {
  readonly tcp: Socket;
  /** Each of these returns the next record. The server must get them in this order. */
  text(bytes: Uint8Array): Buffer;
  keyUpdate(): Buffer;
  warning(): Buffer;
}

/** HKDF-Expand-Label of RFC 8446, for at most one block. */
function expand(secret: Buffer, label: string, length: number): Buffer {
  const name = Buffer.from(`tls13 ${label}`);
  const info = Buffer.of(0, length, name.length, ...name, 0, 1);
  return createHmac("sha256", secret).update(info).digest().subarray(0, length);
}

const keysOf = (secret: Buffer) => ({ secret, key: expand(secret, "key", 16), iv: expand(secret, "iv", 12), used: 0 });

/** Completes a handshake on `tcp`. Later input is dropped. */
export async function takeOverTls(tcp: Socket, options: ConnectionOptions = {}): Promise<TlsRecords> {
  const socket = new Duplex({ read() {}, write: (bytes, _, done) => tcp.write(bytes, () => done()) });
  tcp.on("data", (bytes) => socket.push(bytes));
  const secure = connect({ ...options, socket, rejectUnauthorized: false, ciphers: "TLS_AES_128_GCM_SHA256" });
  let keys = keysOf(Buffer.alloc(0));
  secure.on("keylog", (line) => {
    const [name, , secret = ""] = String(line).trim().split(" ");
    if (name === "CLIENT_TRAFFIC_SECRET_0") keys = keysOf(Buffer.from(secret, "hex"));
  });
  await new Promise((resolve, reject) => {
    tcp.once("close", () => reject(new Error("the connection has closed")));
    // The last message of the handshake is written after this event.
    secure.on("error", reject).once("secureConnect", () => setImmediate(resolve));
  });
  while (socket.writableLength > 0) await new Promise(setImmediate);
  tcp.removeAllListeners("data").resume();
  const record = (type: number, content: Uint8Array): Buffer => {
    const nonce = Buffer.from(keys.iv);
    const head = Buffer.of(DATA, 3, 3, 0, 0);
    nonce.writeInt32BE(nonce.readInt32BE(8) ^ keys.used++, 8);
    head.writeUInt16BE(content.length + 1 + TAG_BYTES, 3);
    const cipher = createCipheriv("aes-128-gcm", keys.key, nonce).setAAD(head);
    return Buffer.concat([head, cipher.update(Buffer.of(...content, type)), cipher.final(), cipher.getAuthTag()]);
  };
  return {
    tcp,
    text: (bytes) => record(DATA, bytes),
    // This is `user_canceled`, the only alert that does not end a connection.
    warning: () => record(ALERT, Buffer.of(1, 90)),
    keyUpdate() {
      const update = record(HANDSHAKE, Buffer.of(24, 0, 0, 1, 0));
      keys = keysOf(expand(keys.secret, "traffic upd", 32));
      return update;
    },
  };
}

const ZERO = Buffer.of(0);
const repeat = (count: number, make: () => Buffer): Buffer => Buffer.concat(Array.from({ length: count }, make));

/** For each kind of record that yields little or no text, a function that makes about `count` such records. All text is zeros. */
export const EMPTY_WORK: Readonly<Record<string, (client: TlsRecords, count: number) => Buffer>> = {
  "key updates": (client, count) => repeat(count, client.keyUpdate),
  "records of one byte": (client, count) => repeat(count, () => client.text(ZERO)),
  // OpenSSL closes the connection after 32 empty records or 5 warnings in a row.
  "empty records": (client, count) =>
    repeat(count / 10, () => Buffer.concat([repeat(9, () => client.text(Buffer.alloc(0))), client.text(ZERO)])),
  warnings: (client, count) => repeat(count / 4, () => Buffer.concat([repeat(3, client.warning), client.text(ZERO)])),
};

/** Returns the first message of a client, which anyone can replay without any computation. */
export function clientHello(options: ConnectionOptions): Promise<Buffer> {
  return new Promise((resolve) => {
    const socket = new Duplex({
      read() {},
      write(bytes) {
        resolve(bytes);
        setImmediate(() => secure.destroy());
      },
    });
    const secure = connect({ ...options, socket }).on("error", () => {});
  });
}
