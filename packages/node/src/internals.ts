export { EXIT } from "./cli/exit-code.ts";
export { createProgram, runCommand } from "./cli/program.ts";
