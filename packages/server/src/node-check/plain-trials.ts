// The trials of the functions of `socket-input.ts` that do not concern TLS.
import { createServer, type ServerResponse } from "node:http";
import { interceptInput, onInput, readThroughStream, unfinishedResponse } from "../socket-input.ts";
import { eventually, type SocketPair, send } from "./socket-pair.ts";
import { demand, tryInterface } from "./trial.ts";

export async function tryPlainSockets(pair: SocketPair): Promise<void> {
  await trySharedBuffer(pair);
  await tryInterception(pair);
}

function trySharedBuffer({ accepted, dialed }: SocketPair): Promise<void> {
  return tryInterface("kBuffer, kBufferCb and _handle.useUserBuffer of net.Socket", async () => {
    let text = "";
    onInput(dialed, (bytes) => (text += bytes));
    let hasUsedStream = false;
    dialed.on("data", () => (hasUsedStream = true)).resume();
    accepted.write("input");
    await eventually(() => text === "input", "the input does not arrive");
    demand(!hasUsedStream, "the input does not arrive in the shared buffer");
  });
}

async function tryInterception({ accepted, dialed }: SocketPair): Promise<void> {
  const server = createServer();
  let text = "";
  const input = await tryInterface("push and _read of net.Socket", async () => {
    const intercepted = interceptInput(accepted, {
      onDemand() {},
      receive(chunk) {
        text += chunk ?? "";
        return text !== "a";
      },
    });
    intercepted.read();
    dialed.write("a");
    await eventually(() => text === "a", "the input bypasses push");
    await send(dialed, "b");
    demand(text === "a", "the socket reads although push has returned false");
    intercepted.read();
    await eventually(() => text === "ab", "the socket does not read again");
    return intercepted;
  });

  const request = "GET / HTTP/1.1\r\nHost: trial\r\n\r\n";
  let response: ServerResponse | undefined;
  await tryInterface("the switch of the HTTP parser from a socket's handle to its stream", async () => {
    server.on("request", (_, begun) => (response = begun)).emit("connection", accepted);
    readThroughStream(accepted);
    accepted.resume();
    dialed.write(request);
    await eventually(() => text.endsWith(request), "the parser bypasses the stream");
    input.deliver(Buffer.from(request));
    await eventually(() => response !== undefined, "the parser does not read the stream");
  });

  await tryInterface("_httpMessage of net.Socket", async () => {
    demand(unfinishedResponse(accepted) === response, "it is not the running response");
    response!.end();
    await eventually(() => unfinishedResponse(accepted) === undefined, "it stays after the response");
  });
}
