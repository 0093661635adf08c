// Feature levels. The level of a cluster is part of its state, and selects the behaviour and the formats of all replicas. So
// replicas of two releases give the same results. docs/contributing/releases.md says how to add a level.

/** A feature level: the version of the replicated behaviour and of the formats that a cluster runs, from 1. */
export type Level = number;

/** The highest feature level that this build supports. */
export const LEVEL_MAX: Level = 1;

/** Returns the lowest feature level that a build runs: the one before its highest. It still reads the records of all levels. */
export const lowestLevel = (levelMax: Level = LEVEL_MAX): Level => Math.max(1, levelMax - 1);

/** A hash, in hex, of the code that decides how a build counts the work and the memory of commands. */
export type Counts = string;

export const isCounts = (text: string): boolean => /^[0-9a-f]{16}$/.test(text);

/** The properties of a version of Quorate that the other replicas must know. */
export interface Build {
  /** The highest feature level that the build supports. */
  readonly level: Level;
  readonly counts: Counts;
}

/** A replica's report of its build. */
export interface LevelSupport extends Build {
  /**
   * The number of reports of its feature level that the replica has made, including this one. The signature covers the number, so
   * an old report cannot be replayed.
   */
  readonly count: number;
}

/** Returns the words that a replica signs to report its build. */
export const supportStatement = (replica: number, { count, counts, level }: LevelSupport): readonly string[] => [
  "level",
  ...[replica, count, level].map(String),
  counts,
];

/** The error for a cluster or a backup whose feature level this build does not support. */
export class LevelError extends Error {
  override readonly name: string = "LevelError";
  readonly code: "version" = "version";
  readonly level: Level;

  constructor(level: Level, levelMax: Level) {
    super(
      level < levelMax
        ? `the state has feature level ${level}, but this version of Quorate needs at least level ${lowestLevel(levelMax)}; first raise the level with a version whose highest level is ${level + 1}, or restore a backup`
        : `the cluster has feature level ${level}, but this version of Quorate supports only up to level ${levelMax}; install a newer version`,
    );
    this.level = level;
  }
}

export function checkLevel(level: Level, levelMax: Level = LEVEL_MAX): void {
  if (level > levelMax) throw new LevelError(level, levelMax);
}
