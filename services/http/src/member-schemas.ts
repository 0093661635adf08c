// The JSON of `/v1/members`. See schemas.ts.
import type {
  MemberChange,
  MemberChanged,
  MemberChangeRequest,
  MemberPlan,
  MembersReport,
  TransferReport,
} from "@quorate/client/api";
import { listOf } from "@quorate/server";
import { z } from "zod";

const whole = z.int().min(0);
const names = listOf(z.string());
const newName = z.string().regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/, {
  error: "a name has 1 to 63 letters, digits, dots, hyphens or underscores, and begins with a letter or digit",
});
const name = z.string().min(1).max(255);
const stake = z.exactOptional(whole.min(1));

export const transferReport: z.ZodType<TransferReport> = z.strictObject({
  commitIndex: whole,
  bytes: whole.nullable(),
  doneBytes: whole,
  fetchedBytes: whole,
  bytesPerSecond: whole,
  remainingMs: z.number().min(0).nullable(),
  sources: listOf(z.strictObject({ name: z.string(), bytes: whole })),
});

const add = { kind: z.literal("add"), name: newName, stake, spareAfterMs: z.exactOptional(whole.min(1)) };
const observe = { kind: z.literal("observe"), name: newName, feeders: z.exactOptional(listOf(newName).min(1)) };
const replace = { kind: z.literal("replace"), name, successor: z.exactOptional(newName), stake };
const remove = { kind: z.literal("remove"), name };
const set = { kind: z.literal("set"), name, stake, address: z.exactOptional(z.string()) };

export const memberChange: z.ZodType<MemberChange> = z.discriminatedUnion("kind", [
  z.strictObject(add),
  z.strictObject(observe),
  z.strictObject(replace),
  z.strictObject(remove),
  z.strictObject(set),
]);

const force = { force: z.exactOptional(z.boolean()) };
const invitation = {
  ...force,
  ttlMs: z.exactOptional(whole.min(1)),
  start: z.exactOptional(z.boolean()),
  tokenKey: z.exactOptional(z.string().regex(/^[0-9a-f]{64}$/)),
};

export const memberChangeRequest: z.ZodType<MemberChangeRequest> = z.discriminatedUnion("kind", [
  z.strictObject({ ...add, ...invitation }),
  z.strictObject({ ...observe, ...force, ttlMs: invitation.ttlMs, tokenKey: invitation.tokenKey }),
  z.strictObject({ ...replace, ...invitation }),
  z.strictObject({ ...remove, ...force }),
  z.strictObject({ ...set, ...force }),
]);

const stage = z.strictObject({
  members: names,
  failed: names,
  quorum: z.strictObject({ unit: z.enum(["members", "stake"]), needed: whole, of: whole }),
  tolerates: whole,
  failuresLeft: z.int().min(-1),
});

const remarks = listOf(
  z.strictObject({
    kind: z.enum(["loses-quorum", "lowers-tolerance", "no-quorum", "needs-all", "two-members"]),
    members: names,
    text: z.string(),
  }),
);

export const memberPlan: z.ZodType<MemberPlan> = z.strictObject({
  before: stage,
  during: stage,
  after: stage,
  risks: remarks,
  notes: remarks,
});

export const memberChanged: z.ZodType<MemberChanged> = z.strictObject({
  plan: memberPlan,
  epoch: whole,
  vote: whole.nullable(),
  command: listOf(z.string()).optional(),
  invitation: z.strictObject({ name: z.string(), token: z.string(), expiresAt: whole }).nullable(),
});

export const membersReport: z.ZodType<MembersReport> = z.strictObject({
  cluster: z.string(),
  epoch: whole,
  fault: z.strictObject({ crash: whole, byzantine: whole }),
  window: whole,
  tolerance: stage,
  members: listOf(
    z.strictObject({
      name: z.string(),
      number: whole,
      stake: whole,
      self: z.boolean(),
      state: z.enum(["up", "down", "recovering"]),
      key: z.string(),
      address: z.string().nullable(),
      url: z.string().nullable(),
    }),
  ),
  joining: listOf(
    z.strictObject({
      name: z.string(),
      role: z.enum(["invited", "learner"]),
      isObserver: z.boolean(),
      replaces: z.string().nullable(),
      spareAfterMs: whole.nullable(),
      transfer: transferReport.optional(),
      up: z.boolean(),
      address: z.string().nullable(),
      expiresAt: z.number().nullable(),
    }),
  ),
  observers: listOf(z.strictObject({ name: z.string(), feeders: names, up: z.boolean(), address: z.string() })),
  nextLocalName: z.string().nullable(),
});
