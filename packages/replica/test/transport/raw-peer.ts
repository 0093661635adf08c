// Connections for tests that send arbitrary bytes with any key.
import { once } from "node:events";
import { connect as connectTcp, type Socket } from "node:net";
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from "node:tls";
import { makeCertificate } from "../../src/crypto/certificate.ts";
import type { KeyPair } from "../../src/crypto/keys.ts";
import type { Refusal } from "../../src/transport/facts.ts";
import { type Answer, type ClusterInfo, decodeAnswer, encodeHello, type Hello } from "../../src/transport/hello.ts";

/** Opens a TCP connection to a local port. Errors of the socket are ignored. */
export async function rawTcp(port: number): Promise<Socket> {
  const socket = connectTcp({ port, host: "127.0.0.1" });
  socket.on("error", () => {});
  await once(socket, "connect");
  return socket;
}

/** Opens a TLS connection, with or without a certificate. Rejects if the handshake fails. */
export async function rawTls(port: number, key?: KeyPair, options: ConnectionOptions = {}): Promise<TLSSocket> {
  const credentials =
    key === undefined
      ? {}
      : { key: key.privateKey.export({ format: "pem", type: "pkcs8" }), cert: makeCertificate(key.privateKey) };
  const socket = connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false, ...credentials, ...options });
  await once(socket, "secureConnect");
  socket.on("error", () => {});
  return socket;
}

export function framed(bytes: Uint8Array): Buffer {
  const frame = Buffer.alloc(4 + bytes.length);
  frame.writeUInt32BE(bytes.length);
  frame.set(bytes, 4);
  return frame;
}

/** Resolves with the first frame that the socket receives, or with undefined if the connection closes first. */
export async function firstFrame(socket: TLSSocket): Promise<Uint8Array | undefined> {
  let bytes = Buffer.alloc(0);
  return await new Promise((resolve) => {
    socket.on("data", (chunk: Buffer) => {
      bytes = Buffer.concat([bytes, chunk]);
      if (bytes.length < 4) return;
      const length = bytes.readUInt32BE();
      if (bytes.length >= 4 + length) resolve(new Uint8Array(bytes.subarray(4, 4 + length)));
    });
    socket.on("close", () => resolve(undefined));
  });
}

/**
 * Sends the hello frame, with which a peer opens a link, over the socket. Returns the decoded answer, or undefined if the
 * connection closes without one.
 */
export async function greet(
  socket: TLSSocket,
  hello: Hello,
  clusterInfo: ClusterInfo,
): Promise<Answer | Refusal | undefined> {
  const answer = firstFrame(socket);
  socket.write(framed(encodeHello(hello, clusterInfo)));
  const bytes = await answer;
  return bytes === undefined ? undefined : decodeAnswer(bytes, clusterInfo);
}

/** Resolves when the connection is closed. */
export async function closed(socket: Socket): Promise<void> {
  socket.resume();
  if (!socket.closed) await new Promise((resolve) => socket.once("close", resolve));
}
