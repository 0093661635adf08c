// What one run of a replica needs.

import type { CommitIndex, Genesis } from "@quorate/core";
import type { SupervisorPorts } from "@quorate/engine";
import type { Cluster, Module } from "@quorate/machine";
import type { Log, SpacePressure } from "@quorate/server";
import type { Clock } from "./clock.ts";
import type { Durability } from "./disk/log/data-directory.ts";
import type { Files } from "./disk/log/files.ts";
import type { EncryptionKeys } from "./encryption/encryption-key.ts";
import type { KeyRing } from "./members/key-ring.ts";
import type { Place } from "./members/place.ts";
import type { ReplicaObserver } from "./telemetry/observer.ts";
import type { StartStep } from "./telemetry/start-steps.ts";
import type { Transport } from "./transport/transport.ts";

export interface InstanceOptions {
  readonly genesis: Genesis;
  readonly genesisHash: Uint8Array;
  readonly cluster: Cluster;
  /** The configured name of this replica. */
  readonly name: string;
  readonly keys: KeyRing;
  readonly directory: string;
  readonly encryptionKeys: EncryptionKeys | undefined;
  readonly initialState: string | undefined;
  readonly durability: Durability;
  /** If the log is corrupt, recover from the other members instead of throwing. */
  readonly rebuild: boolean;
  /** Why the data in the directory must not be used, if so. */
  readonly distrust: string | undefined;
  /** See `ReplicaOptions`. */
  readonly skip: readonly string[] | undefined;
  readonly snapshotBytesPerSecond: number | undefined;
  readonly byzantineMin: number | undefined;
  /** Called when no other process can use the directory any more, and before anything is read. */
  readonly onLocked: () => Promise<void>;
  /** Called when the directory is open, and before the state is. */
  readonly onDirectory: () => Promise<void> | undefined;
  readonly onStep: (step: StartStep) => void;
  readonly modules: readonly Module[];
  readonly createTransport: (boot: number) => Transport;
  readonly clock: Clock;
  readonly log: Log;
  readonly observer: ReplicaObserver;
  readonly onPressure: (pressure: SpacePressure) => void;
  readonly onCommit: (index: CommitIndex) => void;
  /** Called at the start, and whenever the place may have changed. */
  readonly onPlace: (place: Place) => void;
  /** Answers the inquiries of joiners. */
  readonly admit: (inquiry: unknown) => Promise<unknown>;
  readonly execute: SupervisorPorts["execute"];
  readonly onFailure: (failure: Error) => void;
  readonly files: Files | undefined;
  readonly bootId: string | undefined;
}
