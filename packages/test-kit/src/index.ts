// Helpers without a dependency on the packages under test. Clusters are in `./cluster` and `./process-cluster`.

export { atEnd, beginScope, endScope } from "./clean-up.ts";
export { WITH_LARGE_PROGRAMS } from "./large-programs.ts";
export { LOADER } from "./loader.ts";
export { usePlatform } from "./platform.ts";
export { freeOffset, freePorts, isFree } from "./ports.ts";
export { endProcess, type ProcessOptions, startProcess } from "./process.ts";
export { yieldToStarts } from "./replica-starts.ts";
export { decode, encode, printReply, RespClient, type Wire } from "./resp.ts";
export { atScale, type Scale, scaled } from "./scale.ts";
export { SEED } from "./seed.ts";
export { type SlowSteps, useSlowSteps } from "./slow-steps.ts";
export { withSlowSyncs } from "./slow-syncs.ts";
export { temporaryDirectory } from "./temporary-directory.ts";
export { usedBytes } from "./used-bytes.ts";
export { pause, waitUntil } from "./wait.ts";
