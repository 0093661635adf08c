// The order in which test files start. Tests of replicas often wait, so the computed files run beside them and use that time.
import { BaseSequencer, type TestSpecification } from "vitest/node";

export interface TestFile {
  readonly moduleId: string;
  readonly project: { readonly name: string };
}

/** Each of these takes minutes. If it started late, the other workers would wait for it at the end. */
const LONGEST = /\/(examples|canaries|first-hour|pack)\.all\.test\.ts$/;

export class TestOrder extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return orderFiles(await super.sort(files));
  }
}

/** The longest files; the larger files of replicas, with the computed ones spread among them; then the quick files. */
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
