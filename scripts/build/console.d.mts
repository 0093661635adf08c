/** Builds the console if a source is newer. Returns the folder with `index.html`; `root` is the workspace. */
export function buildConsole(root: string): Promise<string>;
