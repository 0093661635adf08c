// The exports of `@quorate/client/feeds`. They are apart from the client, so that pages without feeds do not load them.
export { feedsOf } from "./feeds.ts";
export type { FeedChange, FeedInfo, FeedOptions, FeedPage, FeedReadOptions, Feeds } from "./types.ts";
