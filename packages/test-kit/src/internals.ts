export { SlowestFiles } from "./slowest-files.ts";
