export const FIRST_CHECK: readonly string[];
export const REST: readonly string[];
export function firstCheckOf(root: string): string[];
export function partOf(root: string, path: string): "small" | "counts" | "all" | "rest";
