// What one run of a replica needs.

import type { CommitIndex } from "@quorate/core";
import type { SupervisorPorts } from "@quorate/engine";
import type { SpacePressure } from "@quorate/server";
import type { Clock } from "../base/clock.ts";
import type { Durability } from "../disk/log/data-directory.ts";
import type { Files } from "../disk/log/files.ts";
import type { StateOptions } from "../disk/state/open-state.ts";
import type { KeyRing } from "../members/key-ring.ts";
import type { Place } from "../members/place.ts";
import type { ReplicaObserver } from "../telemetry/observer.ts";
import type { StartStep } from "../telemetry/start-steps.ts";
import type { Transport } from "../transport/transport.ts";
import type { Distrust } from "./distrust.ts";

export interface InstanceOptions extends StateOptions {
  /** The configured name of this replica. */
  readonly name: string;
  readonly keys: KeyRing;
  readonly directory: string;
  readonly durability: Durability;
  /** If the log is corrupt, recover from the other members instead of throwing. */
  readonly rebuild: boolean;
  /** The data in the directory that must not be used, if any. */
  readonly distrust: Distrust | undefined;
  readonly snapshotBytesPerSecond: number | undefined;
  readonly byzantineMin: number | undefined;
  /** Called when no other process can use the directory any more, and before anything is read. */
  readonly onLocked: () => Promise<void>;
  /** Called when the directory is open, and before the state is. */
  readonly onDirectory: () => Promise<void> | undefined;
  readonly onStep: (step: StartStep) => void;
  readonly createTransport: (boot: number) => Transport;
  readonly clock: Clock;
  readonly observer: ReplicaObserver;
  readonly onPressure: (pressure: SpacePressure) => void;
  /** Called with the payload of each accepted block that has commands. */
  readonly onBlock: (payload: Uint8Array) => void;
  readonly onCommit: (index: CommitIndex) => void;
  /** Called at the start, and whenever the place may have changed. */
  readonly onPlace: (place: Place) => void;
  /** Answers the inquiries of joiners. */
  readonly admit: (inquiry: unknown) => Promise<unknown>;
  readonly execute: SupervisorPorts["execute"];
  readonly files: Files | undefined;
  readonly bootId: string | undefined;
}
