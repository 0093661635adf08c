/**
 * Returns how many of the running members, whose `stakes` are given, may still fail without loss of the quorum, even if those
 * with the most stake fail. `needed` is the stake of a quorum. Returns -1 if there is no quorum now.
 */
export function failuresLeft(stakes: readonly number[], needed: number): number {
  let left = stakes.reduce((sum, stake) => sum + stake, 0) - needed;
  if (left < 0) return -1;
  const largestFirst = stakes.toSorted((a, b) => b - a);
  const first = largestFirst.findIndex((stake) => (left -= stake) < 0);
  return first < 0 ? stakes.length : first;
}
