/**
 * The URL of the loader for `node --import`. The loader runs the project's TypeScript sources without a build, and turns the
 * modules of the state machine into counted code as it loads them.
 */
export const LOADER: string = new URL("../../../scripts/loader.mjs", import.meta.url).href;
