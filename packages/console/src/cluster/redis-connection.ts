// A connection to the replica's Redis server, through a WebSocket. That server runs the commands and checks them, as on its port.
import type { CommandList, JsonReply, JsonWord } from "@quorate/client/api";
import { t } from "../preferences.ts";
import { authorization, request, signingFetch } from "./api.ts";
import { encodeRequest, ReplyParser, type RespReply } from "./resp.ts";

/** The maximum size of one WebSocket message. Longer commands are split, because the replica limits the size of a message. */
const MESSAGE_BYTES = 256 * 1024;

export interface Listener {
  /** Called with each reply or push message for which no call of `run` is waiting. */
  onReply(reply: RespReply): void;
  onClose(): void;
}

let commands: CommandList | undefined;

export async function commandList(): Promise<CommandList> {
  commands ??= await request<CommandList>("v1/commands");
  return commands;
}

/** Returns the reason why this page cannot connect to the Redis server, or undefined if it can. */
export async function whyNoRedis(): Promise<string | undefined> {
  if (signingFetch.peek() !== undefined)
    return t(
      "the Redis server accepts no key users; sign in with a password",
      "Redis 服务不接受密钥用户；请使用密码登录",
    );
  if ((await commandList()).tunnels["redis"] === undefined)
    return t("this replica has no Redis server; set redis.listen", "此副本没有 Redis 服务；请设置 redis.listen");
  return undefined;
}

export class RedisConnection {
  readonly #socket: WebSocket;
  readonly #waiting: { resolve(reply: JsonReply): void; reject(error: Error): void }[] = [];

  private constructor(socket: WebSocket, listener: Listener | undefined) {
    this.#socket = socket;
    const parser = new ReplyParser();
    socket.binaryType = "arraybuffer";
    socket.onmessage = ({ data }) => {
      for (const reply of parser.push(new Uint8Array(data as ArrayBuffer))) {
        const waiting = reply.kind === "push" ? undefined : this.#waiting.shift();
        const error = errorIn(reply.value);
        if (waiting === undefined) listener?.onReply(reply);
        else if (error === undefined) waiting.resolve(reply.value);
        else waiting.reject(new Error(error));
      }
    };
    socket.onclose = () => {
      for (const { reject } of this.#waiting.splice(0)) reject(lostError());
      listener?.onClose();
    };
  }

  /** Opens a connection to the Redis server, signs in as the user of the page, and selects the database. */
  static async open(database: number, listener?: Listener): Promise<RedisConnection> {
    const url = new URL("v1/tunnels/redis", document.baseURI);
    url.protocol = url.protocol === "https:" ? "wss:" : "ws:";
    const socket = new WebSocket(url);
    await new Promise<void>((resolve, reject) => {
      socket.onopen = () => resolve();
      socket.onclose = () => reject(new Error(t("the replica does not accept the connection", "副本不接受连接")));
    });
    const connection = new RedisConnection(socket, listener);
    try {
      const credentials = credentialsIn(authorization.peek());
      if (credentials.length > 0) await connection.run(["AUTH", ...credentials]);
      await connection.run(["HELLO", 3, "SETNAME", "console"]);
      if (database !== 0) await connection.run(["SELECT", database]);
    } catch (error) {
      connection.close();
      throw error;
    }
    return connection;
  }

  get isOpen(): boolean {
    return this.#socket.readyState === WebSocket.OPEN;
  }

  /** Sends a command that has exactly one reply, and resolves with that reply. Rejects if the reply is an error. */
  run(words: readonly JsonWord[]): Promise<JsonReply> {
    if (!this.isOpen) return Promise.reject(lostError());
    this.send(words);
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  /** Sends a command without waiting for it. Its replies go to the listener. */
  send(words: readonly JsonWord[]): void {
    const bytes = encodeRequest(words);
    for (let at = 0; at < bytes.length; at += MESSAGE_BYTES) this.#socket.send(bytes.subarray(at, at + MESSAGE_BYTES));
  }

  close(): void {
    this.#socket.close();
  }
}

export const errorIn = (reply: JsonReply): string | undefined =>
  typeof reply === "object" && reply !== null && "error" in reply ? reply.error : undefined;

const lostError = (): Error =>
  new Error(t("the connection was lost; the command may have run", "连接已断开；命令可能已执行"));

/**
 * Converts the value of an HTTP Authorization header to the arguments of the Redis command AUTH: a user name and a password, or a
 * token.
 */
function credentialsIn(header: string): readonly string[] {
  const [scheme, value = ""] = header.split(" ");
  if (scheme !== "Basic") return value === "" ? [] : [value];
  const text = new TextDecoder().decode(Uint8Array.from(atob(value), (character) => character.charCodeAt(0)));
  const colon = text.indexOf(":");
  return [text.slice(0, colon), text.slice(colon + 1)];
}
