export const CONTRACTS: string;
export function foldersOfTests(root: string, args: readonly string[], folders: readonly string[]): readonly string[];
