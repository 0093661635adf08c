// Opens a replica. These modules and their libraries load slowly, so the CLI commands that run no replica do not import them.

export { type Certified, issueCertificate, makeAuthority, type Subject } from "./crypto/authority.ts";
export { fetchCertificates, keepCertificates } from "./members/first-certificates.ts";
export {
  type ClusterDescription,
  describeCluster,
  isAnswering,
  type JoinAnswer,
  type JoinOptions,
  requestJoin,
} from "./members/join.ts";
export { type OpenedReplica, openReplica, type ReplicaOptions, type ReplicaSettings } from "./replica.ts";
export { openSurvivor, type Survivor } from "./survivor.ts";
export { createMetrics, type Metrics } from "./telemetry/metrics.ts";
export { peersByName } from "./transport/facts.ts";
export { InquiryError } from "./transport/inquiry.ts";
export { JoinSecret, type SecretServer } from "./transport/join-secret.ts";
export { TransportError } from "./transport/listener.ts";
export { createMemoryHub, type Links, type MemoryHub } from "./transport/memory-hub.ts";
export { inquireWithSecret, listenWithSecret } from "./transport/secret-inquiries.ts";
export { createTlsTransport, type TlsTransport } from "./transport/tls-transport.ts";
