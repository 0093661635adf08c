export function scoped(code: string): string;
