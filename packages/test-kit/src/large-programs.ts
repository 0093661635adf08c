/**
 * Whether tests may download and run large foreign programs, such as Kafka or Foundry. `npm run test:long` allows it.
 * A test that depends on this needs an entry in `.ci/skips.txt`.
 */
export const WITH_LARGE_PROGRAMS: boolean = process.env["TEST_LARGE_PROGRAMS"] === "1";
