// The exports of `@quorate/client/feeds`. They have their own entry point, so that web pages without feeds do not load them.
export { feedsOf } from "./feeds.ts";
export type { FeedChange, FeedInfo, FeedOptions, FeedPage, FeedReadOptions, Feeds } from "./types.ts";
