// What a command needs of its process. Commands do not touch `process` or `console`, so tests run them in-process.

export interface Io {
  /** Answers. Logs and errors go to standard error, so that answers can be piped. */
  stdout(text: string): void;
  stderr(text: string): void;
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Needed by commands that run until they are stopped. */
  readonly host?: Host;
}

/** `orphaned`: the parent process is gone. */
export type HostEvent = "SIGINT" | "SIGTERM" | "SIGHUP" | "orphaned";

export interface Host {
  /** Program and arguments that start this command again, without its verb. */
  readonly self: readonly string[];
  /** Whether standard input is a terminal. */
  readonly interactive: boolean;
  /** Adds a listener and returns a function that removes it. */
  on(event: HostEvent, listener: () => void): () => void;
  /** Sends a message to the parent process, if it listens. */
  tell(message: object): void;
  /** Calls the listener for each message of the parent process. */
  receive(listener: (message: object) => void): void;
  /** Ends the process at once. */
  exit(code: number): void;
  /** Kills the process if it still runs after this time. `exit` would wait for a thread that a device blocks. */
  killAfter(ms: number): void;
}

/** What an action receives. */
export interface Context extends Io {
  readonly env: NonNullable<Io["env"]>;
  /** Set by an action whose result is neither success nor an error; 0 otherwise. */
  exitCode: number;
}

/** The words that start this command in the caller's shell. */
export function commandName({ npm_lifecycle_event: event }: Context["env"]): string {
  if (event === "npx") return "npx quorate";
  return event === "start" || event === "quorate" ? "npm run -s quorate --" : "quorate";
}
