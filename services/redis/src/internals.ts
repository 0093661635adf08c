export { parseCursor } from "./module/commands/scan.ts";
export { redisModule } from "./module/index.ts";
