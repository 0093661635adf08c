// The requests between replicas with the join secret, and the side that sends them.
import type { KeyObject } from "node:crypto";
import type { FoundingReport } from "@quorate/engine";
import { InquiryError, inquireWithSecret, type JoinSecret } from "@quorate/replica/open";
import type { Address } from "@quorate/server";
import { listOf } from "@quorate/server";
import { z } from "zod";

const hex = z.string().regex(/^[0-9a-f]{64}$/);
const identity = { name: z.string(), key: hex, founders: listOf(z.string()), restores: z.boolean() };
const report: z.ZodType<FoundingReport> = z.union([
  z.object({ ...identity, phase: z.literal("new") }),
  z.object({ ...identity, phase: z.enum(["proposed", "formed"]), cluster: z.string() }),
]);

export type Request =
  | { readonly kind: "report"; readonly report: FoundingReport }
  /** Asks whether the key is that of a member or a learner. */
  | { readonly kind: "knows"; readonly cluster: string; readonly key: string }
  | {
      readonly kind: "invite";
      readonly cluster: string;
      readonly name: string;
      readonly key: string;
      readonly tokenKey: string;
    };

export interface Answers {
  /** Only a new replica gets the genesis. */
  readonly report: { readonly report: FoundingReport; readonly genesis?: string | undefined };
  readonly knows: { readonly isKnown: boolean };
  /** If the key is known, there is no invitation. */
  readonly invite: { readonly isKnown: boolean; readonly epoch: number; readonly certificatesHash: string };
}

/** A sentence about the answering replica, and the repair. */
export interface Obstacle {
  readonly what: string;
  readonly todo: string;
}

export type Answer<Kind extends Request["kind"] = Request["kind"]> = Answers[Kind] | { readonly obstacle: Obstacle };

export const requestSchema: z.ZodType<Request> = z.union([
  z.object({ kind: z.literal("report"), report }),
  z.object({ kind: z.literal("knows"), cluster: z.string(), key: hex }),
  z.object({ kind: z.literal("invite"), cluster: z.string(), name: z.string(), key: hex, tokenKey: hex }),
]);

const obstacle = z.object({ obstacle: z.object({ what: z.string(), todo: z.string() }) });
const ANSWERS: { readonly [Kind in Request["kind"]]: z.ZodType<Answer<Kind>> } = {
  report: z.object({ report, genesis: z.string().optional() }).or(obstacle),
  knows: z.object({ isKnown: z.boolean() }).or(obstacle),
  invite: z.object({ isKnown: z.boolean(), epoch: z.int(), certificatesHash: hex }).or(obstacle),
};

export interface FoundersOptions {
  readonly addresses: ReadonlyMap<string, Address>;
  readonly secret: JoinSecret;
  readonly privateKey: KeyObject;
  readonly signal: AbortSignal;
}

export class Founders {
  readonly options: FoundersOptions;
  /** Why the last request to a founder has failed: it has not answered, or it has an obstacle. */
  readonly silences: Map<string, string> = new Map();
  readonly obstacles: Map<string, Obstacle> = new Map();

  constructor(options: FoundersOptions) {
    this.options = options;
  }

  /** Resolves with undefined if the request fails. */
  async ask<Sent extends Request>(name: string, request: Sent): Promise<Answers[Sent["kind"]] | undefined> {
    const { addresses, ...options } = this.options;
    this.silences.delete(name);
    this.obstacles.delete(name);
    try {
      const json = await inquireWithSecret({ ...options, address: addresses.get(name)! }, request);
      const answer: Answer | undefined = ANSWERS[request.kind].safeParse(json).data;
      if (answer === undefined) this.silences.set(name, "it is busy");
      else if ("obstacle" in answer) this.obstacles.set(name, answer.obstacle);
      else return answer as Answers[Sent["kind"]];
    } catch (error) {
      this.failed(name, error);
    }
    return undefined;
  }

  /** The answers of those founders that have answered. */
  async reports(names: readonly string[], own: FoundingReport): Promise<readonly Answers["report"][]> {
    const asked = names.map(async (name) => {
      const answer = await this.ask(name, { kind: "report", report: own });
      if (answer === undefined || answer.report.name === name) return answer ?? [];
      const what = `${answer.report.name} answers at the address of ${name}`;
      this.obstacles.set(name, { what, todo: "wait until DNS has the new address, or correct join.founders" });
      return [];
    });
    return (await Promise.all(asked)).flat();
  }

  failed(name: string, error: unknown): void {
    if (!(error instanceof InquiryError)) throw error;
    if (error.refusal !== "wrong-secret") this.silences.set(name, error.message);
    else
      this.obstacles.set(name, {
        what: `${name} has another join secret, or none`,
        todo: "give all replicas the same file in join.secret, and restart those whose file has changed",
      });
  }
}
