// The stable interface of a replica. Each member is a promise to applications (docs/stability.md), so members for servers and
// tests belong in `ReplicaApi`.
import type { ExplainReport, StatusReport } from "@quorate/client/api";
import type { CommitIndex, Epoch, Genesis, MemberNumber } from "@quorate/core";

/** The role of a replica in its cluster, such as `member` or `observer`. `StatusReport.role` explains each role. */
export type Role = StatusReport["role"];

/** A replica that runs in this process. `call` and `tryCall` send commands through it. */
export interface Replica {
  /** The name of this replica in the cluster. */
  readonly name: string;
  /** The genesis of the cluster. Its members, and its values of f and c, are those of epoch 0, so they may be out of date. */
  readonly genesis: Genesis;
  /** The newest epoch that the replica knows, with the current members. */
  readonly epoch: Epoch;
  /** The member number, which identifies this replica in all epochs. Undefined until a new replica has learned it. */
  readonly number: MemberNumber | undefined;
  readonly role: Role;

  /** Returns the report that `quorate status --json` prints. Its field `servers` has the addresses of the servers. */
  status(): StatusReport;
  /** Returns the report that `quorate explain --json` prints. */
  explain(): ExplainReport;
  /** Whether the replica serves linearizable operations, and if not, why. All interfaces report this value. */
  ready(): { readonly ready: boolean; readonly why: string };

  /**
   * Adds a listener that is called soon after the epoch, the role or the learners may have changed. Returns a function that
   * removes the listener.
   */
  onMembers(listener: () => void): () => void;
  /**
   * Adds a listener that is called after each applied commit. `index` jumps if a snapshot has replaced the state. Listeners must
   * be fast, and must not throw. Returns a function that removes the listener.
   */
  onCommit(listener: (index: CommitIndex) => void): () => void;

  /**
   * Resolves when the replica has stopped. `failure` is set if it stopped because of an error. A replica that was removed from
   * the cluster stops by itself.
   */
  readonly stopped: Promise<{ readonly failure: Error | undefined }>;
  /** Refuses new commands, answers pending ones, and closes everything. May be called twice. */
  close(): Promise<void>;
}
