// The answer of `/readyz`, from the status of the engine.
import { stakeWords } from "@quorate/core";
import { STALL_MS, type Wait } from "@quorate/engine";
import { describeDivergence } from "../ports/divergence.ts";
import { type Standing, stakeOf } from "../ports/status.ts";
import { isHeld, printWait } from "./waits.ts";

interface Readiness {
  readonly ready: boolean;
  readonly why: string;
}

const waiting = (wait: Wait): Readiness => ({ ready: false, why: printWait(wait) });

/** Whether linearizable operations can be served, and if not, why. */
export function readinessOf(standing: Standing): Readiness {
  const readiness = readinessToAccept(standing);
  if (!readiness.ready || standing.stalledMs < STALL_MS) return readiness;
  const seconds = Math.floor(standing.stalledMs / 1000);
  return {
    ready: false,
    why: `commands wait, and nothing was committed for ${seconds} s: ${printWait(standing.status.wait)}`,
  };
}

function readinessToAccept(standing: Standing): Readiness {
  const { committee, isChanging, isStopped, role, roundsBehindMax, status } = standing;
  const { availability, members, roundsBehind, wait } = status;
  if (availability === "stopped") return isStopped ? { ready: false, why: "it has stopped" } : waiting("log-replay");
  if (availability === "removed") return { ready: false, why: "it was removed from the cluster" };
  if (wait === "weak-epoch" || isHeld(wait)) return waiting(wait);
  if (role === "learner") return { ready: false, why: "it is not a member yet" };
  if (role === "observer") {
    const ready = availability === "ready";
    return { ready, why: ready ? "" : "no source confirms that this observer is up to date" };
  }
  if (availability === "recovering") return waiting(wait);
  if (roundsBehind > roundsBehindMax)
    return { ready: false, why: `it is catching up, and is ${roundsBehind} rounds behind` };
  if (status.divergence !== undefined) return { ready: false, why: describeDivergence(status.divergence, committee) };
  if (isChanging && availability !== "no-quorum") return { ready: true, why: "" };
  // While the quorum is lost for a moment, commands are accepted and wait.
  const { quorum } = committee.thresholds;
  const linked = stakeOf(committee, (member) => members[member]!.linked);
  const recovering = stakeOf(committee, (member) => members[member]!.linked && members[member]!.recovers);
  const { atLeast, atMost, print } = stakeWords(committee.members);
  if (linked - recovering >= quorum) {
    // Without the clocks of a quorum, the replica cannot stamp blocks.
    if (availability !== "no-quorum") return { ready: true, why: "" };
    return { ready: false, why: `it reaches ${print(atMost(linked))}, but has not heard from a quorum` };
  }
  const names = committee.members.filter((_, member) => members[member]!.recovers).map(({ name }) => name);
  const voteless = `, of which ${atMost(recovering)} recovers from a lost disk and does not count yet (${names.join(", ")}),`;
  const why = `it reaches ${print(atMost(linked))}${recovering > 0 ? voteless : ""} and a quorum is ${atLeast(quorum)}`;
  return { ready: false, why };
}
