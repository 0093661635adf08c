// What counted.mjs exports.

/** The suffix of the counted copy of a helper that the kernel also uses. */
export const COPY: string;

/** Whether the file is counted if it is imported with this suffix. */
export function isCounted(path: string, suffix?: string): boolean;

/** The counted JavaScript of a file, and its source map in JSON. Throws if the file cannot be counted. */
export function countedCode(path: string): { readonly code: string; readonly map: string };

export const esbuildPlugin: import("esbuild").Plugin;

export const vitePlugin: import("vitest/config").Plugin;
export function hashOfCounts(): string;
