export type { FaultControls } from "./exchange.ts";
export { type HttpServerOptions, startHttpServer } from "./http-server.ts";
