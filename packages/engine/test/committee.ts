import { type Committee, createCommittee } from "@quorate/core";

export const LETTERS: readonly string[] = [..."ABCDEFG"];

/** Creates a committee for tests. `members` is either a number of members with equal stakes, or a list of stakes. */
export function committeeOf(members: number | readonly number[], crash: number, byzantine = 0, window = 1): Committee {
  const stakes = typeof members === "number" ? Array.from({ length: members }, () => 1) : members;
  return createCommittee({
    members: stakes.map((stake, at) => ({ name: LETTERS[at] ?? `M${at}`, stake, publicKey: new Uint8Array(0) })),
    fault: { crash, byzantine },
    window,
  });
}
