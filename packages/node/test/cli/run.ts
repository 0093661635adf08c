// Runs the command in this process, records its output, and sends it signals.

import type { Host, HostEvent } from "../../src/cli/base/io.ts";
import { runCommand } from "../../src/cli/program.ts";

export interface Run {
  readonly code: Promise<number>;
  readonly output: { stdout: string; stderr: string };
  /** The messages that the command has sent to its parent process. */
  readonly messages: object[];
  /** The exit codes with which the command has asked to exit immediately. */
  readonly exits: number[];
  /** Simulates a signal, or another event of the process, for the running command. */
  signal(event: HostEvent): void;
  /** Resolves when the command has sent a message of this kind to its parent process. */
  sent(kind: string): Promise<void>;
}

export interface RunEnvironment {
  readonly env?: Readonly<Record<string, string>>;
  readonly interactive?: boolean;
  readonly self?: readonly string[];
}

export function start(argv: readonly string[], { env = {}, interactive = false, self = [] }: RunEnvironment = {}): Run {
  const output = { stdout: "", stderr: "" };
  const messages: { readonly kind?: string }[] = [];
  const exits: number[] = [];
  const listeners = new Map<HostEvent, Set<() => void>>();
  const host: Host = {
    self,
    interactive,
    on(event, listener) {
      const all = listeners.get(event) ?? new Set();
      listeners.set(event, all.add(listener));
      return () => void all.delete(listener);
    },
    tell: (message) => void messages.push(message),
    receive: () => undefined,
    exit: (code) => void exits.push(code),
    killAfter: () => undefined,
  };
  const io = {
    stdout: (text: string) => void (output.stdout += text),
    stderr: (text: string) => void (output.stderr += text),
    env,
    host,
  };
  const code = runCommand(argv, io);
  let isOver = false;
  void code.then(() => {
    isOver = true;
  });
  return {
    code,
    output,
    messages,
    exits,
    signal(event) {
      for (const listener of listeners.get(event) ?? []) listener();
    },
    async sent(kind) {
      while (!messages.some((one) => one.kind === kind)) {
        if (isOver) throw new Error(`it ended before it told ${kind}: ${output.stderr}`);
        await new Promise((resolve) => setTimeout(resolve, 5));
      }
    },
  };
}

export async function run(...argv: readonly string[]): Promise<{ code: number; stdout: string; stderr: string }> {
  const { code, output } = start(argv);
  return { code: await code, ...output };
}
