export interface Workspace {
  /** Relative to the root: `packages/core`. */
  readonly folder: string;
  /** Only packages with `files` are published. */
  readonly manifest: { readonly name: string; readonly files?: readonly string[] };
}

export function workspacesOf(root: string): readonly Workspace[];
