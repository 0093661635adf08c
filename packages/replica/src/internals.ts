export { SYSTEM_CLOCK } from "./clock.ts";
export { certificateKey, makeCertificate } from "./crypto/certificate.ts";
export { openDataDirectory } from "./disk/log/data-directory.ts";
export type { LogRecord } from "./disk/log/entry.ts";
export type { Files, OpenFile } from "./disk/log/files.ts";
export { LmdbStore } from "./disk/state/lmdb-store.ts";
export { removeSuperseded } from "./disk/state/stopped-states.ts";
export { newPeerCounters, newRefusalCounters } from "./transport/facts.ts";
export { LinkedPeers } from "./transport/peers.ts";
