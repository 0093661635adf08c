// Feature levels. The level of a cluster is part of its state, and selects the behaviour and the formats of all replicas. So
// replicas of two releases give the same results. CONTRIBUTING.md says how to add a level.

export type Level = number;

/** The highest level of this build. It also runs all lower ones. */
export const LEVEL_MAX: Level = 1;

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
