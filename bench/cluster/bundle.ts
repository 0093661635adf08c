// The bundled `quorate` command, as users run it. A copy, so that all runs measure the same code.
import { join } from "node:path";
import { type Bundle, copyCommand } from "../../scripts/build/bundle.ts";

export type { Bundle };

export const ROOT: string = join(import.meta.dirname, "../..");

export const copyBundle = (): Promise<Bundle> => copyCommand(ROOT);
