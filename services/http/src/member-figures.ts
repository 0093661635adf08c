// The figures of the other members, for the console.
//
// They arrive over the peer links, which limit their size, and a schema checks them. No credential of a client leaves this replica.
// Each link carries one question at a time, so clients cannot delay the other requests on it.
import type { FiguresReport } from "@quorate/client/api";
import type { MemberNumber } from "@quorate/core";
import type { Instruments, Peers } from "@quorate/server";
import { z } from "zod";
import { memberFigures } from "./schemas.ts";

const FIGURES_SERVICE = "http.figures";
/**
 * The maximum age of the samples of its metrics that a replica sends to other members. The samples of a whole hour may not fit
 * into one answer, so the console shows a shorter history for other replicas than for its own.
 */
const HISTORY_MS = 10 * 60_000;

const questionSchema = z.number();

interface Question {
  /** The Unix time in milliseconds after which samples are requested. */
  after: number;
  isSent: boolean;
  readonly answer: Promise<FiguresReport | undefined>;
}

export class MemberFigures {
  readonly #peers: Peers;
  readonly #instruments: Pick<Instruments, "figures">;
  /** The latest request to each member for its figures (the metrics that the console shows). */
  readonly #questions = new Map<MemberNumber, Question>();
  #close: (() => void) | undefined;

  constructor(peers: Peers, instruments: Pick<Instruments, "figures">) {
    this.#peers = peers;
    this.#instruments = instruments;
  }

  open(): void {
    this.#close = this.#peers.serve(FIGURES_SERVICE, {
      up: () => undefined,
      down: (member) => void this.#questions.delete(member),
      answer: (_, question) => {
        const after = questionSchema.safeParse(question).data;
        return after === undefined ? undefined : this.#instruments.figures(Math.max(after, Date.now() - HISTORY_MS));
      },
    });
  }

  close(): void {
    this.#close?.();
  }

  /**
   * Asks a member for its figures (the metrics that the console shows) since the time `after`. Resolves to undefined if the
   * member gives no valid answer in time. Concurrent calls share one request to the member, so the answer may include samples
   * from before `after`.
   */
  of(member: MemberNumber, after: number): Promise<FiguresReport | undefined> {
    const last = this.#questions.get(member);
    if (last?.isSent === false) {
      last.after = Math.min(last.after, after);
      return last.answer;
    }
    const send = async (): Promise<FiguresReport | undefined> => {
      question.isSent = true;
      return memberFigures.safeParse(await this.#peers.request(FIGURES_SERVICE, member, question.after)).data;
    };
    const question: Question = { after, isSent: false, answer: Promise.resolve(last?.answer).then(send) };
    this.#questions.set(member, question);
    return question.answer;
  }
}
