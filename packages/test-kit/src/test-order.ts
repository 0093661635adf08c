// The order in which test files start. Tests of replicas often wait, so the CPU-bound files of the project "computed" run in
// parallel with them and use the idle time.
import { BaseSequencer, type TestSpecification } from "vitest/node";

export interface TestFile {
  readonly moduleId: string;
  readonly project: { readonly name: string };
}

/**
 * Matches the test files that take minutes. They start first, because otherwise one of them could still run at the end, while all
 * other test workers are idle.
 */
const LONGEST = /\/(examples|canaries|first-hour|pack)\.all\.test\.ts$/;

export class TestOrder extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return orderFiles(await super.sort(files));
  }
}

/**
 * Sorts the test files into the order in which they start. The files that take minutes come first, and the quick files last. In
 * between, the CPU-bound files of the Vitest project "computed" alternate with the other `.all.test.ts` files, which run replicas
 * and often wait, so that the CPU stays busy.
 */
export function orderFiles<File extends TestFile>(files: readonly File[]): File[] {
  const longest = files.filter(({ moduleId }) => LONGEST.test(moduleId));
  const others = files.filter((file) => !longest.includes(file));
  const computed = others.filter(({ project }) => project.name === "computed");
  const larger = others.filter((file) => !computed.includes(file) && file.moduleId.endsWith(".all.test.ts"));
  const mixed = [computed, larger]
    .flatMap((list) => list.map((file, at) => ({ file, place: at / list.length })))
    .sort((left, right) => left.place - right.place)
    .map(({ file }) => file);
  return [...longest, ...mixed, ...others.filter((file) => !mixed.includes(file))];
}
