export function largerTests(root: string, base?: string): string[];
export const SLOW: readonly string[];
