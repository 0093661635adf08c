export type { AccessOptions } from "./access/access.ts";
export { isPassing, neverSent, OUT_OF_SPACE, readFailed } from "./connection/errors.ts";
