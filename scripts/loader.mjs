// Runs the workspace from source, with counted modules: `node --conditions=@quorate/source --import ./scripts/loader.mjs FILE`.
import { registerHooks } from "node:module";
import { load } from "./build/counted.ts";

process.setSourceMapsEnabled(true);
registerHooks({ load });
