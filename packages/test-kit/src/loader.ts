/** For `node --import`: runs the workspace from source, with counted modules. */
export const LOADER: string = new URL("../../../scripts/loader.mjs", import.meta.url).href;
