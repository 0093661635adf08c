export { StorageError } from "../../base/storage-error.ts";
export { SegmentLog, type SegmentLogOptions } from "./block-log.ts";
export {
  createDataDirectory,
  type DataDirectory,
  type DataDirectoryOptions,
  openDataDirectory,
  statePaths,
} from "./data-directory.ts";
export type { LogRecord } from "./entry.ts";
export type { Files, OpenFile } from "./files.ts";
export { nodeFiles } from "./node-files.ts";
