// What one run of a replica needs.

import type { CommitIndex } from "@quorate/core";
import type { SupervisorPorts } from "@quorate/engine";
import type { SpacePressure } from "@quorate/server";
import type { CommitRecorder } from "../backup/archive/recorder.ts";
import type { Clock } from "../base/clock.ts";
import type { Distrust } from "../base/distrust.ts";
import type { Durability } from "../disk/log/data-directory.ts";
import type { Files } from "../disk/log/files.ts";
import type { StateOptions } from "../disk/state/open-state.ts";
import type { ContainmentOptions } from "../fatal-work/containment.ts";
import type { KeyRing } from "../members/key-ring.ts";
import type { Place } from "../members/place.ts";
import type { ReplicaObserver } from "../telemetry/observer.ts";
import type { StartStep } from "../telemetry/start-steps.ts";
import type { Transport } from "../transport/transport.ts";

export interface InstanceOptions extends StateOptions, ContainmentOptions {
  readonly keys: KeyRing;
  readonly durability: Durability;
  /**
   * The data that the replica must discard at this start because it has found corruption: only its state, or all its data.
   * Undefined if it may use all data in the directory.
   */
  readonly distrust: Distrust | undefined;
  readonly snapshotBytesPerSecond: number | undefined;
  readonly absenceBytesMax: number | undefined;
  readonly byzantineMin: number | undefined;
  /** Called after the directory is locked against other processes, and before its data is read. */
  readonly onLocked: () => Promise<void>;
  /** Called after the data directory is opened, and before the state is opened. */
  readonly onDirectory: () => Promise<void> | undefined;
  readonly onStep: (step: StartStep) => void;
  readonly createTransport: (boot: number) => Transport;
  readonly clock: Clock;
  readonly observer: ReplicaObserver;
  readonly recorder: CommitRecorder | undefined;
  readonly onPressure: (pressure: SpacePressure) => void;
  /** Called with the payload of each accepted block that has commands. */
  readonly onBlock: (payload: Uint8Array) => void;
  /** The gate of the client connections, which counts the connections that the servers accept. */
  readonly gate: { readonly acceptedCount: number };
  readonly onCommit: (index: CommitIndex) => void;
  /** Called at the start, and whenever this replica's epoch, role or peers may have changed. */
  readonly onPlace: (place: Place) => void;
  /** Answers the requests of replicas that want to join the cluster. */
  readonly admit: (inquiry: unknown) => Promise<unknown>;
  readonly execute: SupervisorPorts["execute"];
  readonly files: Files | undefined;
  readonly bootId: string | undefined;
}
