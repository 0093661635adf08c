// Events that the client reports to the `log` option.

/** An event inside the client, such as a failed replica or a new session. The option `log` of `connect` receives it. */
export type ClientEvent =
  /** A request to a replica failed. The client tries others first until `retryInMs` has passed. */
  | { readonly kind: "replica-failed"; readonly url: string; readonly reason: string; readonly retryInMs: number }
  /** The client has added or removed a replica, because the members of the cluster have changed. */
  | { readonly kind: "replica-added" | "replica-removed"; readonly url: string }
  | { readonly kind: "session-opened"; readonly session: string }
  /**
   * The replica at `url` has made a claim that f + 1 other replicas contradict, where f is the number of tolerated Byzantine
   * replicas.
   */
  | { readonly kind: "contradicted"; readonly url: string; readonly claim: string }
  /** A watch continues at another replica. */
  | { readonly kind: "watch-resumed"; readonly url: string; readonly revision: number }
  /** A lease could not be extended. The client tries again. */
  | { readonly kind: "extend-failed"; readonly name: string; readonly reason: string };

/** The function that receives the events of a client, for the option `log` of `connect`. */
export type Log = (event: ClientEvent) => void;
