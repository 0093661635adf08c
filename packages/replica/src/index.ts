// The files of a replica: keys, data directories, backups, logs. To run a replica, import `@quorate/replica/open`.
export type { ArchivedCommit } from "./backup/archive/archive-file.ts";
export {
  ArchiveError,
  type Catalog,
  type Chain,
  clusterOfPlace,
  compare as compareWithUntil,
  filesBetween,
  planRestore,
  printMoment,
  readCatalog,
  type Until,
} from "./backup/archive/catalog.ts";
export { readChain } from "./backup/archive/reader.ts";
export type { CommitRecorder } from "./backup/archive/recorder.ts";
export { reencryptArchive } from "./backup/archive/reencrypt.ts";
export { replayArchive } from "./backup/archive/replay.ts";
export { type BackupPlace, folderPlace, listBelow, s3Place } from "./backup/backup-places.ts";
export { type BackupScheduleOptions, recorderFor, scheduleBackups } from "./backup/backup-schedule.ts";
export { isScheduledName, type Moment, scheduledName } from "./backup/names.ts";
export { readS3Credentials } from "./backup/s3/credentials.ts";
export {
  isS3Endpoint,
  isS3Region,
  parseS3Url,
  printS3Url,
  S3Error,
  type S3Location,
  type S3Options,
} from "./backup/s3/location.ts";
export { type S3Object, S3Objects } from "./backup/s3/objects.ts";
export { type Backup, type BackupFacts, backupBytes, checkBackup, openBackup } from "./backup-format/backup-file.ts";
export {
  backupKeyId,
  checkEncryptedBackup,
  encryptDownload,
  onlyEncrypted,
  reencryptBackup,
} from "./backup-format/encrypted-backup.ts";
export { viaDraft } from "./base/draft.ts";
export { heapLimitBytes } from "./base/heap-limit.ts";
export { writeNewFile } from "./base/new-file.ts";
export { deviceError, isErrorOfPath, REPEAT, StorageError, type StorageErrorCode } from "./base/storage-error.ts";
export { syncPath, syncWithParents } from "./base/sync-path.ts";
export { readVersion } from "./base/version.ts";
export { writeStream } from "./base/write-stream.ts";
export type { Cipher } from "./crypto/cipher.ts";
export { type EncryptionKeys, makeEncryptionKey, parseEncryptionKeys } from "./crypto/encryption-key.ts";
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
export { readCertificates } from "./disk/log/certificate-file.ts";
export { createDataDirectory, type Durability, statePaths } from "./disk/log/data-directory.ts";
export { readCipher } from "./disk/log/directory-keys.ts";
export { type KillableFiles, killableFiles } from "./disk/log/killable-files.ts";
export { makeFolders, nodeFiles } from "./disk/log/node-files.ts";
export { SUPERSEDED_FILE, successorOf } from "./disk/log/superseded.ts";
export { bestState, openStopped, type StoppedState, verifyStates } from "./disk/state/stopped-states.ts";
export { requestSkip, type SkipAnswer } from "./fatal-work/skip-request.ts";
export { readWorkReport } from "./fatal-work/work-report.ts";
export type { NextKey } from "./members/key-ring.ts";
export { nextKeyFile, nextKeyPath } from "./members/next-key-file.ts";
export { joinWords, type NewKey, rotationWords } from "./members/signed-words.ts";
export { DivergenceError } from "./ports/divergence.ts";
export { isUndecided } from "./report/explain-stall.ts";
export { printDuration } from "./report/print-duration.ts";
export { printTransfer } from "./report/print-transfer.ts";
export { limitLines } from "./telemetry/limited-log.ts";
export { createLogger, type RootLogger } from "./telemetry/logger.ts";
export { type StartStep, StartSteps } from "./telemetry/start-steps.ts";
export {
  BreakableTransport,
  type LinkDelays,
  type LinkFaults,
  NO_LINK_FAULTS,
} from "./transport/breakable-transport.ts";
export type { Transport } from "./transport/transport.ts";
