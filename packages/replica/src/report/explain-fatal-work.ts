// The diagnostics of work that ends replicas: a commit that this replica may not apply, and a recent skip.
import type { Diagnostic } from "@quorate/client/api";
import { NOTHING, parseSkip, skippedWork } from "@quorate/core";
import type { Details, ExplainInput } from "./explain-input.ts";
import { printDuration } from "./print-duration.ts";

/** How long `explain` mentions a skip. */
const SKIP_SHOWN_MS = 24 * 3_600_000;
const REPORT = "report the defect with the output of quorate skip --report";

/** Says which members the agreement on a skip waits for, and how to continue without them. */
export function missingPromises({ fatalWork, status }: ExplainInput): Details {
  if (fatalWork === undefined) return {};
  const { skip } = parseSkip(fatalWork.name)!;
  const isWork = skippedWork([skip]).length > 0;
  const { finished, index, isCopying, isForced, name, silent, unsure } = fatalWork;
  const names = (numbers: readonly number[]): readonly string[] =>
    status.members.filter(({ number }) => numbers.includes(number)).map((member) => member.name);
  const base = { amount: index };
  const fatal = isWork ? `the work ${name} ends replicas` : `the skip is ${name}`;
  const isRetry = skip === NOTHING;
  const command = `${isRetry ? "start all members with the previous version, and then " : ""}run quorate skip ${name} --config FILE`;
  const isByzantine = status.cluster.fault.byzantine > 0;
  if (isCopying) {
    // A Byzantine member can claim that it has finished, and then attest nothing.
    const otherwise = isByzantine ? `; if no copy begins, ${command} on the machines of a quorum of the members` : "";
    const what = `${fatal}; it copies the state of a member that has finished`;
    return { ...base, what, todo: `wait${otherwise}${isWork ? `; ${REPORT}` : ""}` };
  }
  if (isForced && finished.length > 0 && !isByzantine)
    return {
      ...base,
      members: names(silent),
      what: `${fatal}; it has signed a forced skip, and then found that ${names(finished).join(" and ")} has finished that commit`,
      rule: "a member that has signed a forced skip copies no state until a quorum has finished the commit",
      todo: `start the missing members, if necessary with empty data directories; remove none; otherwise see docs/recover.md`,
    };
  const awaited = names([...silent, ...unsure, ...finished]);
  const reasons = [
    ...names(silent).map((member) => `${member} has not promised to skip it`),
    ...names(unsure).map((member) => `${member} cannot know whether it had finished that commit`),
    ...names(finished).map((member) => `only ${member} says that it has finished that commit`),
  ];
  const where = isByzantine ? "on the machines of a quorum of the members" : "on the machine of one member";
  const isUp = (number: number): boolean => status.members.some((member) => member.number === number && member.up);
  const up = names(silent.filter(isUp));
  const down = names(silent.filter((number) => !isUp(number)));
  const steps = [
    ...(down.length > 0 ? [`start ${down.join(", ")}, which is enough unless the machine has lost power`] : []),
    ...(up.length > 0 ? [`run explain on ${up.join(", ")}`] : []),
    `${command} ${where}`,
  ];
  const loss = isWork ? "the writes of the skipped work are lost" : "a command near its limits may get another result";
  const risk = `if ${awaited.length > 0 ? awaited.join(" or ") : "a member"} has applied commit ${index}, its replies since then may be false, and ${loss}`;
  return {
    ...base,
    members: awaited,
    what: [fatal, ...reasons, ...(isForced ? ["this member has signed a forced skip"] : [])].join("; "),
    rule: "work is skipped by itself only if all members promise that they have released nothing of it",
    todo: `${steps.join("; or ")}${isRetry ? "; a member that has finished signs by itself" : ""}; ${risk}`,
  };
}

export function findSkippedWork({ lastSkip }: ExplainInput): readonly Diagnostic[] {
  if (lastSkip === undefined || lastSkip.agoMs >= SKIP_SHOWN_MS) return [];
  return [
    {
      kind: "work-skipped",
      severity: "note",
      forMs: lastSkip.agoMs,
      what: `the cluster skipped the work ${lastSkip.name} ${printDuration(lastSkip.agoMs)} ago, because it ended the replicas`,
      rule: "a skipped command is not applied, and other skipped work is suspended; a second skip within a day suspends the user",
      todo: `find the user and the command under WORK.SKIPPED in the audit log; ${REPORT}`,
    },
  ];
}
