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
/** The console shows less of the other replicas. The samples of an hour may not fit into one answer. */
const HISTORY_MS = 10 * 60_000;

const questionSchema = z.number();

interface Question {
  /** Unix milliseconds. */
  after: number;
  isSent: boolean;
  readonly answer: Promise<FiguresReport | undefined>;
}

export class MemberFigures {
  readonly #peers: Peers;
  readonly #instruments: Pick<Instruments, "figures">;
  /** The last question for each member. */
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

  /** Undefined if the member gives no valid answer in time. Clients share a question, so the answer may begin before `after`. */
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
