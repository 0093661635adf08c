// The interface between a command and its process. Commands do not touch `process` or `console`, so tests can run them
// in-process.

export interface Io {
  /** Writes a command's result to standard output. Logs and errors go to standard error, so that results can be piped. */
  stdout(text: string): void;
  stderr(text: string): void;
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Access to the process and its signals. Commands that run until they are stopped need it. */
  readonly host?: Host;
}

/** An event of the process: a signal, or `orphaned` when the parent process has exited. */
export type HostEvent = "SIGINT" | "SIGTERM" | "SIGHUP" | "orphaned";

export interface Host {
  /** The program and the arguments that start the `quorate` executable again. The caller appends the subcommand. */
  readonly self: readonly string[];
  /** Whether standard input is a terminal. */
  readonly interactive: boolean;
  /** Whether the command is the only task of its process. It is not in tests that run commands in their own process. */
  readonly isOwnProcess?: boolean;
  /** Adds a listener and returns a function that removes it. */
  on(event: HostEvent, listener: () => void): () => void;
  /** Sends a message to the parent process, if it listens. */
  tell(message: object): void;
  /** Calls the listener for each message of the parent process. */
  receive(listener: (message: object) => void): void;
  /** Exits the process immediately. */
  exit(code: number): void;
  /**
   * Kills the process if it is still running after `ms`. Unlike `exit`, this works even if a thread is blocked in I/O on a stuck
   * device.
   */
  killAfter(ms: number): void;
}

/** The input, output and environment that the handler of each subcommand receives. */
export interface Context extends Io {
  readonly env: NonNullable<Io["env"]>;
  /** The exit code of the command, 0 by default. A subcommand sets it to report a failure without throwing an error. */
  exitCode: number;
}

/** Returns how the user has invoked `quorate`, such as `npx quorate`, for messages that suggest a command to run. */
export function commandName({ npm_lifecycle_event: event }: Context["env"]): string {
  if (event === "npx") return "npx quorate";
  return event === "start" || event === "quorate" ? "npm run -s quorate --" : "quorate";
}
