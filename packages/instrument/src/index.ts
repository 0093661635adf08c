export { countModules, importCounted } from "./import-counted.ts";
export {
  type Instrumented,
  type InstrumentOptions,
  instrument,
  UncountableError,
  withInlineMap,
} from "./instrument.ts";
