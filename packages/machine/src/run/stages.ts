// The stages of each unit of work, outermost first. Their order is a security property.
import type { Runner } from "./runner.ts";
import { admission } from "./stages/admission.ts";
import { afterLimit } from "./stages/after-limit.ts";
import { allowance } from "./stages/allowance.ts";
import { audit } from "./stages/audit.ts";
import { parts } from "./stages/parts.ts";
import { replay } from "./stages/replay.ts";
import { replyRoom } from "./stages/reply-room.ts";
import { skip } from "./stages/skip.ts";
import { tenant } from "./stages/tenant.ts";
import type { Stage } from "./work.ts";

export const STAGES: readonly Stage<Runner>[] = [
  skip,
  allowance,
  replyRoom,
  admission,
  parts,
  replay,
  tenant,
  afterLimit,
  audit,
];
