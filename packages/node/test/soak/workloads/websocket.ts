// The package `ws` uses the shared keys over a WebSocket.
import { once } from "node:events";
import type { Answer, SocketRequest } from "@quorate/client/api";
import { WebSocket } from "ws";
import { Failure } from "../failure.ts";
import type { KeyClient } from "../key-history.ts";
import type { Endpoint } from "../replicas.ts";
import type { Soak, Workload } from "../soak.ts";
import { PROGRAMS } from "../users.ts";
import { asCommands, useKeys } from "./shared-keys.ts";

async function open({ httpUrl, name }: Endpoint): Promise<KeyClient> {
  const headers = { authorization: `Bearer ${PROGRAMS.token}` };
  const socket = new WebSocket(`${httpUrl.replace("http", "ws")}/v1/ws`, { headers });
  const closed = new AbortController();
  socket.on("error", () => {}).on("close", () => closed.abort());
  const next = (event: string) =>
    once(socket, event, { signal: closed.signal }).catch(({ message }: Error) => {
      throw new Failure("info", /response: 40[13]/.test(message) ? "NOAUTH" : "CONNECTION", message);
    });
  await next("open");
  let id = 0;
  const send = asCommands(async (words) => {
    socket.send(JSON.stringify({ id: ++id, kind: "command", words } satisfies SocketRequest));
    const answer: Answer & { readonly id: number } = JSON.parse(String((await next("message"))[0]));
    if (answer.id !== id) throw new Error(`the answer to request ${id} at ${name} is ${JSON.stringify(answer)}`);
    if (answer.outcome === "committed") return answer.reply;
    throw new Failure(answer.outcome === "rejected" ? "fail" : "info", answer.code, answer.message);
  });
  return { place: name, send, close: () => socket.terminate() };
}

export const websocket = (soak: Soak): Workload =>
  useKeys(soak, { name: "WebSocket", kinds: ["register", "list"], open });
