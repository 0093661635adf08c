// Runs the workspace from source, with counted modules: `node --conditions=@quorate/source --import ./scripts/loader.mjs FILE`.
import module from "node:module";
import { load } from "./build/counted.mjs";

process.setSourceMapsEnabled(true);
// Node.js 20 has only hooks that run in another thread.
if (module.registerHooks === undefined) module.register("./build/counted.mjs", import.meta.url);
else module.registerHooks({ load });
