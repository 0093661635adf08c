// What bundle.mjs exports. It is plain JavaScript because `npm start` runs it before anything could be translated.

/** The command in one piece. */
export interface Bundle {
  readonly entry: string;
  remove(): void;
}

/** Path of the bundle of `packages/<name>/src/bin.ts`; `root` is the workspace. */
export function bundleCommand(root: string, name?: string): Promise<string>;

/** A copy, which nobody replaces while replicas load from it; `root` is the workspace. */
export function copyCommand(root: string, options?: { readonly isPublished?: boolean }): Promise<Bundle>;

/** Bundles `entry`, a path in the workspace. */
export function inOnePiece(root: string, entry: string, output: object): Promise<void>;

/** Options of esbuild that join all code of the workspace; installed packages stay where they are. */
export function bundleOptions(): import("esbuild").BuildOptions;

/** The flags of Node.js with which replicas run. */
export const NODE_FLAGS: readonly string[];
