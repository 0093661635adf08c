// Dumps of a state, for the command line.
export type { ImportReport } from "../module/import.ts";
export type { HistoryReport } from "../module/queries.ts";
export { CODE_BYTES_DEFAULT } from "../module/settings.ts";
export { Dump, type Progress } from "./dump.ts";
export { exportLedger } from "./export.ts";
