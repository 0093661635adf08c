/**
 * Whether tests may download and run large third-party programs, such as Kafka or Foundry. `npm run test:long` allows it. A test
 * that is skipped without these programs must be listed in `.ci/skips.txt` or `.ci/skips-rest.txt`, because the CI fails on any
 * other skipped test.
 */
export const WITH_LARGE_PROGRAMS: boolean = process.env["TEST_LARGE_PROGRAMS"] === "1";
