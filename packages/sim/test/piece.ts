// What `in-one-piece.ts` bundles. The canaries are part of it, because they replace methods of the bundled classes.
import { BACKLOG_CANARIES } from "./backlog-canaries.ts";
import type { Canary } from "./canary.ts";
import { DETOUR_CANARIES } from "./detour-canaries.ts";
import { ENGINE_CANARIES } from "./engine-canaries.ts";
import { EPOCH_CANARIES } from "./epoch-canaries.ts";
import { GUARD_CANARIES } from "./guard-canaries.ts";
import { LEVEL_CANARIES } from "./level-canaries.ts";
import { MACHINE_CANARIES } from "./machine-canaries.ts";
import { RARE_PATH_CANARIES } from "./rare-path-canaries.ts";
import { RECOVERY_CANARIES } from "./recovery-canaries.ts";
import { RIDER_CANARIES } from "./rider-canaries.ts";
import { SKIP_CANARIES } from "./skip-canaries.ts";
import { SUBSCRIBER_CANARIES } from "./subscriber-canaries.ts";
import { TRANSFER_CANARIES } from "./transfer-canaries.ts";
import { WINDOW_CANARIES } from "./window-canaries.ts";

export * from "../src/index.ts";
export { detect } from "./canary.ts";

export const CANARIES: readonly Canary[] = [
  ...ENGINE_CANARIES,
  ...RARE_PATH_CANARIES,
  ...EPOCH_CANARIES,
  ...TRANSFER_CANARIES,
  ...RECOVERY_CANARIES,
  ...RIDER_CANARIES,
  ...WINDOW_CANARIES,
  ...DETOUR_CANARIES,
  ...BACKLOG_CANARIES,
  ...LEVEL_CANARIES,
  ...SKIP_CANARIES,
  ...MACHINE_CANARIES,
  ...GUARD_CANARIES,
  ...SUBSCRIBER_CANARIES,
];
