// The requests between replicas with the join secret, and the side that sends them.
import type { KeyObject } from "node:crypto";
import type { BootstrapReport } from "@quorate/engine";
import { InquiryError, inquireWithSecret, type JoinSecret } from "@quorate/replica/open";
import type { Address } from "@quorate/server";
import { listOf } from "@quorate/server";
import { z } from "zod";

const hex = z.string().regex(/^[0-9a-f]{64}$/);
const identity = { name: z.string(), key: hex, initialMembers: listOf(z.string()), restores: z.boolean() };
const report: z.ZodType<BootstrapReport> = z.union([
  z.object({ ...identity, phase: z.literal("new") }),
  z.object({ ...identity, phase: z.enum(["proposed", "formed"]), cluster: z.string() }),
]);

export type Request =
  | { readonly kind: "report"; readonly report: BootstrapReport }
  /** A request that asks whether the cluster has a member or a learner with the public key `key`. */
  | { readonly kind: "knows"; readonly cluster: string; readonly key: string }
  | {
      readonly kind: "invite";
      readonly cluster: string;
      readonly name: string;
      readonly key: string;
      readonly tokenKey: string;
    };

export interface Answers {
  /** The answer to a request for a replica's bootstrap state. It includes the genesis only if the asking replica has none yet. */
  readonly report: { readonly report: BootstrapReport; readonly genesis?: string | undefined };
  readonly knows: { readonly isKnown: boolean };
  /**
   * The answer to a request for an invitation. `isKnown` means that the cluster already has a replica with the requester's key,
   * so no invitation was needed. `epoch` is the newest epoch, and `certificatesHash` is the hash of the epoch certificates that
   * lead to it.
   */
  readonly invite: { readonly isKnown: boolean; readonly epoch: number; readonly certificatesHash: string };
}

/** A reason why a replica cannot form or join its cluster: `what` describes the problem, and `todo` the remedy. */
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

export interface InitialMembersOptions {
  readonly addresses: ReadonlyMap<string, Address>;
  readonly secret: JoinSecret;
  readonly privateKey: KeyObject;
  readonly signal: AbortSignal;
}

export class InitialMembers {
  readonly options: InitialMembersOptions;
  /**
   * The reason why an initial member has not answered the last request, by the member's name. If a member has answered with a
   * refusal, its reason is in `obstacles` instead.
   */
  readonly silences: Map<string, string> = new Map();
  readonly obstacles: Map<string, Obstacle> = new Map();

  constructor(options: InitialMembersOptions) {
    this.options = options;
  }

  /**
   * Sends a request to an initial member, and resolves to its answer. If the request fails, it records the reason and resolves to
   * undefined.
   */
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

  /**
   * Sends this replica's bootstrap state (`own`) to the named initial members, and asks for theirs. Returns the answers that
   * arrive.
   */
  async reports(names: readonly string[], own: BootstrapReport): Promise<readonly Answers["report"][]> {
    const asked = names.map(async (name) => {
      const answer = await this.ask(name, { kind: "report", report: own });
      if (answer === undefined || answer.report.name === name) return answer ?? [];
      const what = `${answer.report.name} answers at the address of ${name}`;
      this.obstacles.set(name, { what, todo: "wait until DNS has the new address, or correct join.members" });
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
