// The seed of all random choices of tests. It is fixed, so that a change passes or fails for its own reasons only.
// `npm run test:long` draws a new one for each run.

const given = process.env["TEST_SEED"] || "1";
if (!/^\d{1,9}$/.test(given)) throw new Error(`TEST_SEED is "${given}"; use a whole number of at most nine digits`);

export const SEED = Number(given);
