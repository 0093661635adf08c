// The files of a replica: keys, data directories, backups, logs. To run a replica, import `@quorate/replica/open`.
export { type Backup, backupBytes, checkBackup, openBackup } from "./backup/backup-file.ts";
export { type BackupScheduleOptions, scheduleBackups } from "./backup/backup-schedule.ts";
export {
  KeyError,
  type KeyErrorCode,
  type KeyPair,
  makeKeyPair,
  publicKeyOf,
  readPrivateKey,
  secretOf,
  writePrivateKey,
} from "./crypto/keys.ts";
export { createNodeCrypto } from "./crypto/node-crypto.ts";
export { createDataDirectory, type Durability, statePaths } from "./disk/log/data-directory.ts";
export { type KillableFiles, killableFiles } from "./disk/log/killable-files.ts";
export { nodeFiles } from "./disk/log/node-files.ts";
export { StorageError, type StorageErrorCode } from "./disk/log/storage-error.ts";
export { SUPERSEDED_FILE, successorOf } from "./disk/log/superseded.ts";
export { bestState, openStopped, type StoppedState, verifyStates } from "./disk/state/stopped-states.ts";
export type { NextKey } from "./members/key-ring.ts";
export { nextKeyFile, nextKeyPath } from "./members/next-key-file.ts";
export { joinWords, type NewKey, rotationWords } from "./members/signed-words.ts";
export { DivergenceError } from "./ports/divergence.ts";
export { isUndecided } from "./report/explain-replica.ts";
export { printDuration } from "./report/print-duration.ts";
export { readVersion } from "./report/version.ts";
export { limitLines } from "./telemetry/limited-log.ts";
export { createLogger, type Logger } from "./telemetry/logger.ts";
export { BreakableTransport, type LinkFaults, NO_LINK_FAULTS } from "./transport/breakable-transport.ts";
export type { Transport } from "./transport/transport.ts";
