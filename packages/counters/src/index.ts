export { type Filled, fill, reuse } from "./fill.ts";
export { keepAll, keepOnly, TextBuilder } from "./garbage.ts";
export { isStackOverflow } from "./stack-overflow.ts";
export {
  ALLOCATION_MAX,
  allocate,
  type Counter,
  charge,
  isCounted,
  markBytes,
  releaseBytes,
  runningTally,
  spend,
  Tally,
  type TallyHost,
  uncounted,
} from "./tally.ts";
export { parseUntrustedJson } from "./untrusted-json.ts";
