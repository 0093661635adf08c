// How a running replica answers replicas with the join secret. It invites them as an operator would, with `MEMBER.INVITE`.
import { toHex } from "@quorate/core";
import type { BootstrapReport } from "@quorate/engine";
import { CallError, call, hashOfCertificates, type RunningReplica, type Value } from "@quorate/server";
import { printGenesis } from "../../config/genesis-file.ts";
import { type Answer, type Request, requestSchema } from "./initial-members.ts";
import { EMPTY_VOLUME } from "./problem.ts";

const INVITATION_MS = 60_000;

type Listed = ReadonlyMap<Value, Value>;
type Roster = ReadonlyMap<"members" | "learners" | "invitations" | "observers", readonly Listed[]>;

const refusal = (what: string, todo: string): Answer => ({ obstacle: { what, todo } });

/**
 * Answers a bootstrap request of another replica that knows the cluster's shared join secret. `replica` is the local replica. It
 * is undefined while that replica is still reading its data, and the request then gets no answer.
 */
export async function answerWithSecret(
  replica: RunningReplica | undefined,
  own: BootstrapReport,
  json: unknown,
): Promise<Answer | undefined> {
  const request = requestSchema.safeParse(json).data;
  if (request === undefined || replica === undefined) return undefined;
  const { epoch, genesis, name } = replica;
  if (epoch.fault.byzantine > 0)
    return refusal(
      "the cluster is in Byzantine mode, which refuses the join secret",
      "remove the join settings, and use a token of quorate member add or quorate member replace",
    );
  if (request.kind === "report")
    return { report: own, genesis: request.report.phase === "new" ? printGenesis(genesis) : undefined };
  if (request.cluster !== genesis.clusterId)
    return refusal(
      `${name} belongs to cluster ${genesis.clusterId}, and this volume to ${request.cluster}`,
      `on the replica of the wrong cluster, mount its own volume, or ${EMPTY_VOLUME}`,
    );
  if (replica.role !== "member") return undefined;
  const { ready, why } = replica.ready();
  if (!ready)
    return refusal(
      `${name} cannot admit a replica, because ${why}`,
      "start the other members; if a quorum of volumes is lost for good, restore a backup or run quorate recover",
    );
  try {
    const roster = (await call(replica, "MEMBER.LIST")) as Roster;
    const isKnown = (["members", "learners", "observers"] as const).some((list) =>
      roster.get(list)!.some((one) => one.get("key") === request.key),
    );
    if (request.kind === "knows") return { isKnown };
    const refused = isKnown ? undefined : await invite(replica, roster, request);
    const certificates = replica.certificatesFrom(0);
    return (
      refused ?? { isKnown, epoch: certificates.length, certificatesHash: toHex(hashOfCertificates(certificates)) }
    );
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    return refusal(`${name} cannot admit a replica: ${error.message}`, "see quorate member list");
  }
}

/**
 * Invites the requesting replica as a new member, or as the replacement of the member with its name. Resolves to undefined on
 * success, and otherwise to the refusal.
 */
async function invite(
  replica: RunningReplica,
  roster: Roster,
  { name, tokenKey }: Extract<Request, { readonly kind: "invite" }>,
): Promise<Answer | undefined> {
  const { learners, members, spares } = replica.status();
  if ([...members, ...learners, ...spares].some((one) => one.name === name && (one.up || one.self)))
    return refusal(
      `another replica with the name ${name} is connected to ${replica.name}`,
      "stop that replica, or give this one another name",
    );
  const named = (list: "members" | "learners" | "invitations") =>
    roster.get(list)!.find((one) => one.get("name") === name);
  const pending = named("learners") ?? named("invitations");
  if (pending !== undefined && pending.get("spare") !== 0)
    return refusal(`${name} is a spare`, `to make this replica a member, run quorate member cancel ${name}`);
  // The pending entry is left from an earlier attempt, or from a volume that was lost before its promotion.
  if (pending !== undefined) await call(replica, "MEMBER.CANCEL", name);
  const stake = Math.min(...replica.epoch.members.map(({ stake }) => stake));
  const place = named("members") === undefined ? ["STAKE", stake] : ["REPLACE", name];
  await call(replica, "MEMBER.INVITE", name, tokenKey, ...place, "TTL", INVITATION_MS);
  return undefined;
}
