export { Digests } from "./digest/digests.ts";
export { errorWords } from "./reply/error-words.ts";
export { Guard } from "./state/guard.ts";
export { META_KEY } from "./state/layout.ts";
export { Levels } from "./state/levels.ts";
export { unpackMeta } from "./state/meta.ts";
export { ENTRIES_MAX } from "./state/tree-node.ts";
export { isFullPage, SMALL_RECORD_BYTES } from "./store/store.ts";
