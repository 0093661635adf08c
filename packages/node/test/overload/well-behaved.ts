// The clients that a load must not disturb.
import type { Socket } from "node:net";
import { atEnd, pause } from "@quorate/test-kit";
import type { LoadedReplica } from "./loaded-replica.ts";
import { ask, Dialer, next, post, wsJson } from "./wire.ts";

type Run = (kind: "write" | "read") => Promise<unknown>;

const WORDS = { write: ["SET", "good", "1"], read: ["GET", "good"] };

async function expectCommit(socket: Socket, request: string | Buffer): Promise<void> {
  let answer = "";
  const add = (bytes: Buffer): string => (answer += bytes);
  socket.on("data", add).write(request);
  while (!answer.includes("}")) await next(socket);
  socket.off("data", add);
  if (!answer.includes('"committed"')) throw new Error(answer.slice(answer.indexOf("{")));
}

/** Connects with the protocol of the load `name`. */
export async function connectLike(name: string, dial: Dialer, user = "app"): Promise<Run> {
  if (name.startsWith("grpc")) {
    const { call } = await dial.grpc(user);
    return (kind) => (kind === "write" ? call("KV/Put", "good", "1") : call("KV/Range", "good"));
  }
  if (name.startsWith("ws")) {
    const socket = await dial.ws(user);
    return (kind) => expectCommit(socket, wsJson({ id: 1, kind: "command", words: WORDS[kind] }));
  }
  if (/^(http|rpc)/.test(name)) {
    const socket = await dial.tls("http");
    return (kind) => expectCommit(socket, post("/v1/commands", user, { words: WORDS[kind] }));
  }
  const socket = await dial.resp(user);
  return (kind) => ask(socket, ...WORDS[kind]);
}

/** Connects, signs in, writes, and disconnects. */
export async function visit(name: string, { ports }: LoadedReplica, user?: string): Promise<void> {
  const dial = new Dialer(ports);
  try {
    await (await connectLike(name, dial, user))("write");
  } finally {
    dial.close();
  }
}

export interface Observation {
  /** The longest action in CPU time of the replica, which a busy machine changes little. */
  waitMs: number;
  rounds: number;
  readonly errors: string[];
}

/** Repeats an action until the returned function is called. That function waits for the last action. */
export function observe(
  replica: LoadedReplica,
  pauseMs: number,
  action: (round: number) => Promise<unknown>,
): () => Promise<Observation> {
  const seen: Observation = { waitMs: 0, rounds: 0, errors: [] };
  const note = (error: unknown): number => seen.errors.push(String(error));
  let isOver = false;
  const repeat = async (): Promise<void> => {
    while (!isOver) {
      const start = replica.cpuMs();
      await action(seen.rounds++).catch(note);
      seen.waitMs = Math.max(seen.waitMs, replica.cpuMs() - start);
      await pause(pauseMs);
    }
  };
  const ended = repeat().catch(note);
  atEnd(() => (isOver = true));
  return async () => {
    isOver = true;
    await ended;
    return seen;
  };
}
