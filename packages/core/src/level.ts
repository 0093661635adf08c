// Feature levels. The level of a cluster is part of its state, and selects the behaviour and the formats of all replicas. So
// replicas of two releases give the same results. CONTRIBUTING.md says how to add a level.

export type Level = number;

/** The highest level of this build. It also runs all lower ones. */
export const LEVEL_MAX: Level = 1;

/** A replica's report of the highest level of its build. */
export interface LevelSupport {
  readonly level: Level;
  /** Number of the replica's reports, with this one. The signature covers it, so a report counts only once. */
  readonly count: number;
}

/** The words that a replica signs. */
export const supportStatement = (replica: number, { count, level }: LevelSupport): readonly string[] => [
  "level",
  ...[replica, count, level].map(String),
];

/** The cluster, or a backup, has a level that this build lacks. */
export class LevelError extends Error {
  override readonly name: string = "LevelError";
  readonly code: "version" = "version";
  readonly level: Level;

  constructor(level: Level, levelMax: Level) {
    super(
      `the cluster has feature level ${level}, but this version of Quorate supports only up to level ${levelMax}; install a newer version`,
    );
    this.level = level;
  }
}

export function checkLevel(level: Level, levelMax: Level = LEVEL_MAX): void {
  if (level > levelMax) throw new LevelError(level, levelMax);
}
