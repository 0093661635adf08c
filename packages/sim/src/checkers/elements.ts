// Checks that programs that hand over elements neither lose nor duplicate any: at the end, each element is in exactly one place.
import type { Verdict } from "./types.ts";

export interface ElementsInput {
  /**
   * The elements that clients have added or may have added. An element maps to true if its addition was acknowledged, and to
   * false if the outcome is unknown.
   */
  readonly added: ReadonlyMap<number, boolean>;
  /**
   * For each place that can hold elements, such as a queue or the list of processed elements, the elements that it contains at
   * the end of the run. The key is the name of the place.
   */
  readonly places: ReadonlyMap<string, readonly number[]>;
  /**
   * The number of acknowledged elements that may be missing at the end, because a client may have removed them without receiving
   * the reply.
   */
  readonly missingMax: number;
}

/**
 * Checks that each element that clients have added is in exactly one place, such as a list, at the end of a run. An element may
 * not be duplicated or appear without having been added, and at most `missingMax` acknowledged elements may be lost. The evidence
 * of a violation lists the offending elements.
 */
export function checkElements({ added, missingMax, places }: ElementsInput): Verdict<readonly number[]> {
  const placesOf = new Map<number, string[]>();
  for (const [place, elements] of places) {
    for (const element of elements) {
      const known = placesOf.get(element);
      if (known === undefined) placesOf.set(element, [place]);
      else known.push(place);
    }
  }
  const doubled = [...placesOf].filter(([, found]) => found.length > 1);
  const strange = [...placesOf].filter(([element]) => !added.has(element));
  const missing = [...added].flatMap(([element, isCertain]) => (isCertain && !placesOf.has(element) ? [element] : []));
  const lost = missing.length > missingMax ? missing : [];
  const evidence = [...doubled.map(([element]) => element), ...strange.map(([element]) => element), ...lost];
  if (evidence.length === 0) return { kind: "holds", checked: added.size };
  const report = [
    ...doubled.map(([element, found]) => `${element} is doubled: it is in ${found.join(" and ")}`),
    ...strange.map(([element, found]) => `${element} is in ${found.join(" and ")}, but its addition was refused`),
    ...(lost.length > 0 ? [`${lost.join(", ")} lost; at most ${missingMax} may be missing`] : []),
  ];
  return { kind: "violated", evidence, report: report.join("\n") };
}
