// A path on the HTTP port that another service answers. Messages are JSON text: the body of a POST, or a message of a WebSocket.
// The HTTP server checks the origin, the credentials and its limits before a route sees a message.
import type { Need } from "./access/need.ts";
import type { SignIn } from "./access/sign-in.ts";
import type { GatedClient } from "./gate/gated-client.ts";

export interface Route {
  readonly path: string;
  /**
   * The level of access that a client needs for this route. The levels for administrators are not available: the server checks
   * the level only when a WebSocket opens, so a user that stops being an administrator would keep its access.
   */
  readonly need: Extract<Need, "sign-in" | "rules">;
  /** Creates the object that answers one client's messages. Called for each POST, and for each WebSocket. */
  open(signIn: SignIn, socket: RouteSocket | undefined, gate: RouteGate): RouteSession;
}

export interface RouteMemory {
  /** Adds to the memory that the route keeps for the client, or subtracts from it. The client may be disconnected for it. */
  hold(bytes: number): void;
}

/** The client's place at the gate. If a message has many requests, the route takes a turn for each of them. */
export type RouteGate = RouteMemory & Pick<GatedClient, "hasTime" | "isClosed" | "nextTurn">;

/** An HTTP path that a service could serve, but does not serve in this cluster. */
export interface MissingRoute {
  readonly path: string;
  /** Why the path is not served, and what to do about it. */
  readonly why: string;
}

export interface RouteSocket {
  /** Sends a message to the client. The server disconnects a client that does not read its messages. */
  send(message: string): void;
  close(reason: string): void;
}

export interface RouteSession {
  /**
   * Resolves with the answer to a message, or with undefined if the message has none. A WebSocket does not wait for an answer
   * before it passes the next message.
   */
  answer(message: string): Promise<string | undefined>;
  /** Called when the session ends, because the client has its answer or has disconnected. */
  close(): void;
}
