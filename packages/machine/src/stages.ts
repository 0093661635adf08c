// The stages of each unit of work, outermost first. Their order is a security property.

import { parts } from "./features/parts/stage.ts";
import { admission } from "./features/replies/admission-stage.ts";
import { replay } from "./features/replies/replay.ts";
import { repeatedSkip, skip } from "./features/work/skips.ts";
import type { Runner } from "./run/runner.ts";
import { afterLimit } from "./run/stages/after-limit.ts";
import { rateLimit } from "./run/stages/rate-limit.ts";
import { replyBudget } from "./run/stages/reply-budget.ts";
import { tenant } from "./run/stages/tenant.ts";
import { watch } from "./run/stages/watch.ts";
import type { Stage } from "./run/work.ts";

export const STAGES: readonly Stage<Runner>[] = [
  repeatedSkip,
  rateLimit,
  replyBudget,
  admission,
  parts,
  replay,
  skip,
  tenant,
  afterLimit,
  watch,
];
