/** Returns the middle one of the values, or the higher of the two middle ones. */
export const medianOf = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1]!;
