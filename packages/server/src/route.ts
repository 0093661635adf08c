// A path on the HTTP port that another service answers. Messages are JSON text: the body of a POST, or a message of a WebSocket.
// The HTTP server checks the origin, the credentials and its limits before a route sees a message.
import type { Need } from "./access/need.ts";
import type { SignIn } from "./access/sign-in.ts";

export interface Route {
  readonly path: string;
  /** The server checks a WebSocket only when it opens, so a route cannot be for administrators. */
  readonly need: Extract<Need, "sign-in" | "rules">;
  /** Called for each POST, and for each WebSocket. */
  open(signIn: SignIn, socket: RouteSocket | undefined): RouteSession;
}

/** A path that a service does not serve in this cluster. */
export interface MissingRoute {
  readonly path: string;
  /** With what to do about it. */
  readonly why: string;
}

export interface RouteSocket {
  /** The server disconnects a client that does not read its messages. */
  send(message: string): void;
  close(reason: string): void;
}

export interface RouteSession {
  /** Undefined: the message has no answer. A WebSocket does not wait for an answer before it passes the next message. */
  answer(message: string): Promise<string | undefined>;
  /** The client has its answer, or is gone. */
  close(): void;
}
