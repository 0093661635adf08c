// What counted code gets when it imports `@quorate/machine`. The build replaces the helpers of `base/` by counted copies here, and keeps
// the plain ones for the kernel and the servers. No source file imports this one.
export * from "./index.ts";
