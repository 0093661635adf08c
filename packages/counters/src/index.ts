export { type Filled, fill, reuse } from "./fill.ts";
export {
  ALLOCATION_MAX,
  allocate,
  type Counter,
  isCounted,
  markBytes,
  releaseBytes,
  spend,
  Tally,
  type TallyHost,
  uncounted,
} from "./tally.ts";
