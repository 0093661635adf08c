// The names of all that a replica can wait for.

/** Why a replica does not begin a commit that it has derived. */
export type CommitWait =
  /** The member has lost its block log, and needs the answers of other members. */
  | "lost-disk"
  /** The replica has promised not to apply the commit, and waits for the agreement on a skip. */
  | "skip"
  /** The counts of another build are in force, and no honest member has vouched for the commit. */
  | "vouchers"
  /** The counters have just been turned off, and that state is not durable yet. */
  | "upgrade-flush"
  /** Too much of the state is not durable yet. */
  | "state-flush";
