// A connection whose commands and answers are text, and a replica whose replies the test decides.
import { bytesOf, type Reply } from "@quorate/machine";
import { waitUntil } from "@quorate/test-kit";
import type { SoloReplica } from "@quorate/test-kit/solo-replica";
import { OPEN } from "../../../services/redis/test/server/open-server.ts";
import { Connection, type ConnectionOptions } from "../src/connection/connection.ts";
import type { Ending } from "../src/connection/entry.ts";
import type { Outcome, Words } from "../src/replica-api.ts";
import type { RunningReplica } from "../src/running-replica.ts";

export const words = (line: string): Words => line.split(" ").map(bytesOf);
const textOf = (reply: Reply): string =>
  "text" in reply
    ? reply.text
    : "value" in reply
      ? String(reply.value)
      : "items" in reply
        ? reply.items.map(textOf).join(" ")
        : "nil";

interface TextAnswer {
  readonly text: string;
  readonly ending: Ending;
}

/**
 * Creates a `Connection`, the object that runs one client's commands on a replica, without a socket. Returns it with helpers that
 * send commands as text, a list that collects its answers, and a list that collects the reasons for which it broke.
 */
export function connect(replica: RunningReplica, options: Partial<ConnectionOptions> = {}) {
  const answers: TextAnswer[] = [];
  const broken: string[] = [];
  const connection = new Connection({
    access: OPEN,
    ...options,
    replica,
    onBroken: (why) => {
      broken.push(why);
      answers.push({ text: "(closed)", ending: "refused" });
    },
  });
  const answer = (reply: Reply, ending: Ending): void => {
    answers.push({ text: textOf(reply), ending });
  };
  const send = (...lines: string[]): void => {
    for (const line of lines) connection.run(words(line), answer);
  };
  const texts = async (count: number): Promise<string[]> => {
    await waitUntil(() => answers.length >= count);
    return answers.splice(0, count).map(({ text }) => text);
  };
  return { connection, answers, broken, answer, send, texts };
}

/**
 * A fake replica that records the commands and reads which a connection sends to it. The test answers them by hand, in any order.
 */
export class ManualReplica {
  readonly sent: {
    readonly way: "log" | "read";
    readonly name: string;
    answer: ((outcome: Outcome) => void) | undefined;
  }[] = [];
  readonly replica: RunningReplica;

  constructor(solo: SoloReplica) {
    const record =
      (way: "log" | "read") =>
      (sent: Words, answer: (outcome: Outcome) => void): void => {
        const name = sent.map((word) => Buffer.from(word).toString()).join(" ");
        this.sent.push({ way, name, answer });
      };
    const log = record("log");
    const read = record("read");
    this.replica = new Proxy<RunningReplica>(solo, {
      get(target, key) {
        if (key === "submit") return (submission: { words: Words }, answer: never) => log(submission.words, answer);
        if (key === "read") return read;
        const value: unknown = Reflect.get(target, key, target);
        return typeof value === "function" ? value.bind(target) : value;
      },
    });
  }

  get open() {
    return this.sent.filter(({ answer }) => answer !== undefined);
  }

  settle(one: ManualReplica["sent"][number], outcome: Outcome): void {
    const { answer } = one;
    one.answer = undefined;
    answer?.(outcome);
  }
}

export const replied = (text: string): Outcome => ({
  kind: "reply",
  reply: { kind: "simple", text },
  index: 1,
  block: undefined,
});
