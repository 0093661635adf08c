// Writes to a cluster for `quorate import --follow`. Each write compares the stored position with the one that this process has
// written last, and changes it atomically with the data. So a write that arrives twice or late has no effect, and of two imports
// only one continues. The last write stores a position too, so that an import that has waited for its first write cannot begin then.
import { randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { type ByteString, DATABASES, type MachineConfig } from "@quorate/machine";
import { RespError, type RespReply, type Servers } from "../client/resp-client.ts";
import { Link, wordsOf } from "../forward/link.ts";
import { ForwardError, Interrupted } from "../forward/sides.ts";
import type { Words } from "./command-stream.ts";
import { LIMITS_QUERY, limitsIn } from "./import-writer.ts";
import { type Place, retryMs } from "./primary-link.ts";

/** How far an import has come: the number of writes of an incomplete first copy, or the next command of the primary. */
export type Position = { readonly copied: number } | (Place & { readonly database: number });

export function parsePosition(text: string): Position | undefined {
  const [, kind, ...fields] = text.split(" ");
  if (kind === "copying") return { copied: Number(fields[0]) };
  return kind === "at" ? { id: fields[0]!, offset: Number(fields[1]), database: Number(fields[2]) } : undefined;
}

function printPosition(position: Position | "ended"): string {
  if (position === "ended") return position;
  return "copied" in position
    ? `copying ${position.copied}`
    : `at ${position.id} ${position.offset} ${position.database}`;
}

/** The reason why the cluster has refused a write. `index` is the command that has failed, unless the write failed as a whole. */
export interface Refusal {
  readonly why: string;
  readonly index: number | undefined;
}

interface TargetState {
  /** The stored position. It is undefined outside of import mode, because keys may have expired or changed since then. */
  readonly position: Position | undefined;
  readonly hasKeys: boolean;
  readonly config: MachineConfig;
}

export class FollowTarget {
  readonly #link: Link;
  readonly #report: (message: string) => void;
  readonly #token = randomUUID();
  readonly #addressCount: number;
  #stored: ByteString = "";
  #isOpen = false;

  constructor(servers: Servers, report: (message: string) => void) {
    this.#link = new Link({ ...servers, database: 0 }, "target", "QUORATE_TOKEN");
    this.#addressCount = servers.addresses.length;
    this.#report = report;
  }

  /** Reads the state of the cluster. Throws if none of its addresses answers. */
  async open(): Promise<TargetState> {
    // The last database is 0, which stays selected.
    const sizes = Array.from({ length: DATABASES }, (_, at) => [["SELECT", String(DATABASES - 1 - at)], ["DBSIZE"]]);
    const commands = [["IMPORT.POSITION"], LIMITS_QUERY, ...sizes.flat()];
    const [stored, limits, ...counts] = await this.#send(commands, 2 * this.#addressCount);
    if (stored instanceof RespError) throw new ForwardError("--to names a server that is not a replica of Quorate");
    this.#stored = String(stored);
    return {
      position: parsePosition(this.#stored),
      hasKeys: counts.some((count) => typeof count === "number" && count > 0),
      config: limitsIn(limits!),
    };
  }

  /** Runs commands exactly once, and stores a position. Retries until the cluster has applied or refused them. */
  async write(commands: readonly Words[], position: Position | "ended"): Promise<Refusal | undefined> {
    const next = `${this.#token} ${printPosition(position)}`;
    const words = ["IMPORT.APPLY", this.#stored, next];
    for (const command of commands) {
      words.push(String(command.length));
      for (const word of command) words.push(word);
    }
    const [reply] = await this.#send([words]);
    if (reply instanceof RespError) {
      const [, index, why = wordsOf(reply)] = /^ABORTED '#(\d+)': (.*)$/s.exec(wordsOf(reply)) ?? [];
      return { why, index: index === undefined ? undefined : Number(index) };
    }
    // The position is already the next one if the reply to an earlier attempt was lost.
    const [stored] = reply === 1 ? [next] : await this.#send([["IMPORT.POSITION"]]);
    if (stored === "") throw new ForwardError("import mode was turned off in the cluster, so this import has stopped");
    if (stored !== next) throw new ForwardError("another import has taken over; this one has stopped");
    this.#stored = next;
    return undefined;
  }

  close(): void {
    this.#link.close();
  }

  async #send(commands: readonly Words[], attempts = Infinity): Promise<readonly RespReply[]> {
    for (let attempt = 0, reported = ""; ; attempt++) {
      try {
        if (!this.#isOpen) await this.#link.open();
        this.#isOpen = true;
        return await this.#link.send(commands);
      } catch (error) {
        if (!(error instanceof Interrupted)) throw error;
        this.#link.close();
        this.#isOpen = false;
        if (attempt + 1 === attempts) throw new ForwardError(`${error.message}; check --to`, "unavailable");
        if (error.message !== reported) this.#report(`${(reported = error.message)}; trying again`);
        await pause(retryMs(attempt));
      }
    }
  }
}
