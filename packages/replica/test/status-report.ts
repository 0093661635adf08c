// Builds status reports for tests: five healthy members, plus the changes that a test asks for.
import type { MemberReport, StatusReport } from "@quorate/client/api";

type Changes = Partial<Omit<StatusReport, "members">> & {
  readonly members?: readonly Partial<MemberReport>[];
  readonly count?: number;
};

/** Returns the status report of member `a` in a healthy cluster of five members, with the given changes applied. */
export function statusReport({ members = [], count = 5, ...rest }: Changes = {}): StatusReport {
  const all = Array.from({ length: count }, (_, index): MemberReport => {
    const self = index === 0;
    const plain = {
      stake: 1,
      self,
      up: true,
      round: 90,
      silentMs: 0,
      rttMs: self ? null : 1,
      clockOffsetMs: 0,
      recovers: false,
      canVote: members[index]?.up !== false,
      backlogMs: 0,
      ownsSlots: true,
      isIgnored: false,
      hasOtherState: false,
      equivocations: 0,
      deadLinks: [],
      detourBlocks: 0,
      forwardedBytes: 0,
    };
    return { name: "abcdefghi"[index]!, index, number: index, ...plain, ...members[index] };
  });
  const stake = all.reduce((sum, one) => sum + one.stake, 0);
  const reachable = all.reduce((sum, one) => sum + (one.self || one.up ? one.stake : 0), 0);
  const voting = all.reduce((sum, one) => sum + (one.canVote ? one.stake : 0), 0);
  const crash = Math.floor((stake - 1) / 2);
  const needed = stake - crash;
  const reached = reachable >= needed;
  return {
    version: "0.1.0",
    cluster: { id: "00".repeat(16), fault: { crash, byzantine: 0 }, window: 1, stake, quorum: needed, services: [] },
    replica: { name: "a", number: 0, uptimeSeconds: 600, incarnation: 1, durability: "fsync" },
    epoch: 0,
    role: "member",
    learners: [],
    spares: [],
    observers: [],
    feeders: [],
    ageMs: null,
    leaving: [],
    level: { current: 1, possible: 1, build: 1, members: [], observers: [] },
    mode: "normal",
    ready: reached,
    quorum: { reachable, voting, needed, reached },
    backlog: { bytes: 0, isFull: false },
    round: 90,
    ownRound: 90,
    undecidedRound: 89,
    commitIndex: 40,
    appliedIndex: 40,
    logTime: 0,
    storage: { logBytes: 0, flushedIndex: 40, pressure: "none" },
    servers: [],
    members: all,
    ...rest,
  };
}
