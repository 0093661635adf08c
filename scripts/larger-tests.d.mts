export function largerTests(root: string, base?: string): string[];
