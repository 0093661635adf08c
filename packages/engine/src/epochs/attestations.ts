// Attestations prove commits or a state to a follower. A claim is proven if an honest member has signed it. In crash mode, the
// signature of the source suffices. Members sign only on request, so a cluster without followers signs nothing.
//
// Only members of the newest epoch attest, also for older commits. An earlier committee may have had a lower Byzantine bound, and
// the key of a removed member may be stolen.
import {
  concatBytes,
  encodeUtf8,
  isSigned,
  type MemberNumber,
  type Millis,
  type Signatures,
  signedStake,
  Writer,
} from "@quorate/core";
import type { Keys } from "../supervisor-interface.ts";
import type { Ends } from "./ends.ts";
import { ATTESTATION, type Claim, type Frame, type Subject, writeClaim } from "./frames.ts";

const DOMAIN = encodeUtf8("quorate attestation 1\0");
/** Requests of one member that wait. An older one makes room. */
const REQUESTS_MAX = 16;
/** A request for a commit that is not applied yet waits so long. */
export const ATTEST_MS_MAX: Millis = 1000;
/** Shortest time between two attestations for one member. */
const ATTEST_EVERY_MS = 2;

export function statementOf(keys: Keys, claim: Claim): Uint8Array {
  const writer = new Writer(128);
  writeClaim(writer, claim);
  return concatBytes([DOMAIN, keys.hash(writer.finish())]);
}

/** Whether the End of the last epoch proves the claim. */
export function isEndState({ last: end }: Ends, { digest, first, last, point }: Claim): boolean {
  return first === 0 && point.length === 0 && end?.next.start === last && end.digest === digest;
}

/** Whether these signatures prove the claim, if they are valid. */
export function suffices(ends: Ends, claim: Claim, signatures: Signatures): boolean {
  return isEndState(ends, claim) || signedStake(ends.epoch, signatures) > ends.epoch.fault.byzantine;
}

export function isProven(ends: Ends, keys: Keys, claim: Claim, signatures: Signatures): boolean {
  const { epoch } = ends;
  const statement = statementOf(keys, claim);
  return isEndState(ends, claim) || isSigned(epoch, epoch.fault.byzantine + 1, statement, signatures, keys.verify);
}

interface Requests {
  waiting: { readonly subject: Subject; readonly until: Millis }[];
  allowedAt: Millis;
}

interface AttesterPorts {
  /** The last applied commit. */
  index(): number;
  /** The own signature of the claim about this subject; undefined if this replica cannot give it. */
  attest(subject: Subject): Uint8Array | undefined;
  send(to: MemberNumber, frame: Frame): void;
}

/** Answers the requests of sources. */
export class Attester {
  readonly #ports: AttesterPorts;
  readonly #requests = new Map<MemberNumber, Requests>();
  wakeAt: Millis = Number.POSITIVE_INFINITY;
  /** A request waits for a commit. */
  isWaiting = false;

  constructor(ports: AttesterPorts) {
    this.#ports = ports;
  }

  requested(from: MemberNumber, subject: Subject, now: Millis): void {
    const requests = this.#requests.get(from) ?? { waiting: [], allowedAt: now };
    this.#requests.set(from, requests);
    if (requests.waiting.push({ subject, until: now + ATTEST_MS_MAX }) > REQUESTS_MAX) requests.waiting.shift();
  }

  linkDown(member: MemberNumber): void {
    this.#requests.delete(member);
  }

  run(now: Millis): void {
    const { attest, index, send } = this.#ports;
    this.wakeAt = Number.POSITIVE_INFINITY;
    this.isWaiting = false;
    for (const [member, requests] of this.#requests) {
      requests.waiting = requests.waiting.filter(({ until }) => until > now);
      const findDue = (): number => requests.waiting.findIndex(({ subject }) => subject.last <= index());
      if (findDue() >= 0 && now >= requests.allowedAt) {
        const { first, last } = requests.waiting.splice(findDue(), 1)[0]!.subject;
        const signature = attest({ first, last });
        if (signature !== undefined) send(member, { kind: ATTESTATION, first, last, signature });
        requests.allowedAt = now + ATTEST_EVERY_MS;
      }
      if (findDue() >= 0) this.wakeAt = Math.min(this.wakeAt, requests.allowedAt);
      this.isWaiting ||= requests.waiting.length > 0;
    }
  }
}
