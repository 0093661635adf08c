// A WebSocket for the command line. One connection runs all commands in order, so MULTI, EXEC and WATCH work.
import type { Answer, SocketRequest, SocketResponse } from "@quorate/client/api";
import { authorization, request, signingFetch } from "../cluster/api.ts";
import type { Word } from "./words.ts";

type Request = SocketRequest extends infer One ? (One extends SocketRequest ? Omit<One, "id"> : never) : never;

export class Connection {
  #socket: WebSocket | undefined;
  #next = 1;
  readonly #waiting = new Map<number, (answer: Answer) => void>();

  async run(words: readonly Word[]): Promise<Answer> {
    // Each signed command is a request of its own, so a key user needs TXN instead of MULTI.
    if (signingFetch.peek() !== undefined)
      return (await request<{ answers: readonly Answer[] }>("v1/commands", { commands: [{ words }] })).answers[0]!;
    if (this.#socket?.readyState !== WebSocket.OPEN) await this.#open();
    return await this.#send({ kind: "command", words });
  }

  close(): void {
    this.#socket?.close();
  }

  async #open(): Promise<void> {
    const url = new URL("v1/ws", document.baseURI);
    url.protocol = url.protocol === "https:" ? "wss:" : "ws:";
    url.hash = "";
    const socket = new WebSocket(url);
    this.#socket = socket;
    await new Promise<void>((resolve, reject) => {
      socket.onopen = () => resolve();
      socket.onclose = () => reject(new Error("the replica does not accept the connection"));
    });
    socket.onclose = () => {
      for (const answer of this.#waiting.values())
        answer({
          outcome: "indeterminate",
          code: "INDETERMINATE",
          message: "the connection was lost before the reply",
        });
      this.#waiting.clear();
    };
    socket.onmessage = ({ data }) => {
      const response = JSON.parse(data as string) as SocketResponse;
      if (response.kind !== "answer") return;
      this.#waiting.get(response.id)?.(response);
      this.#waiting.delete(response.id);
    };
    const signIn = signInRequest(authorization.peek());
    if (signIn !== undefined) await this.#send(signIn);
  }

  #send(request: Request): Promise<Answer> {
    const id = this.#next++;
    return new Promise((resolve) => {
      this.#waiting.set(id, resolve);
      this.#socket!.send(JSON.stringify({ id, ...request }));
    });
  }
}

/** Browsers cannot send headers with a WebSocket. */
function signInRequest(header: string): Request | undefined {
  const [scheme, value = ""] = header.split(" ");
  if (scheme === "Bearer") return { kind: "auth", secret: value };
  if (scheme !== "Basic") return undefined;
  const text = new TextDecoder().decode(Uint8Array.from(atob(value), (character) => character.charCodeAt(0)));
  const colon = text.indexOf(":");
  return { kind: "auth", user: text.slice(0, colon), secret: text.slice(colon + 1) };
}
