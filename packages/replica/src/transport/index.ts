export { createTlsTransport } from "./tls-transport.ts";
