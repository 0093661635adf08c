export const CONTRACTS: string;
export function foldersOfTests(root: string, args: readonly string[], folders: readonly string[]): readonly string[];
export function bundlesOfTests(root: string, tests: readonly string[]): readonly ("simulator" | "command")[];
export function testsIn(root: string, folder: string): string[];
