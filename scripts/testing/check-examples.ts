// Checks the output of the examples, wherever they ran: from source, or with the installed packages.
import { expect } from "vitest";

export function checkJobRunner(output: string): void {
  const [, frozen] = /^(\w+) freezes in the middle of job-3$/m.exec(output) ?? [];
  expect(frozen, output).toBeDefined();
  expect(output).toContain(`${frozen} is too late with job-3: FENCED`);
  const results = [...output.matchAll(/^ {2}(job-\d): \d letters, by (\w+)$/gm)].map(([, job, worker]) => [
    job,
    worker,
  ]);
  expect(results.map(([job]) => job)).toEqual(["job-1", "job-2", "job-3", "job-4", "job-5", "job-6"]);
  // Exactly the workers named in the results report the jobs as done.
  const reports = [...output.matchAll(/^(\w+) has done (job-\d)$/gm)].map(([, worker, job]) => [job, worker]);
  expect(reports.toSorted()).toEqual(results);
  expect(results[2]![1]).not.toBe(frozen);
}

export function checkAuction(output: string): void {
  const bids = [...output.matchAll(/^(\w+) bids (\d+)$/gm)].map(([, bidder, amount]) => ({
    bidder,
    amount: Number(amount),
  }));
  const amounts = bids.map(({ amount }) => amount);
  expect(new Set(amounts).size, output).toBe(amounts.length);
  const best = bids.find(({ amount }) => amount === Math.max(...amounts));
  expect(output).toContain(`the lamp goes to ${best?.bidder} for ${best?.amount}`);
  expect(output).toContain("eve goes to another server");
  expect(output).toContain(`a late bid: 409 AUCTION.BID was refused: CLOSED lamp went to ${best?.bidder}`);
}

export function checkPresence(output: string): void {
  expect(output).toMatch(/the valve is lost once[\s\S]*seed 3: held/);
}
