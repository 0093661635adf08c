import type { Progress } from "@quorate/ledger/bridge";
import { createInstruments } from "@quorate/replica/instruments";
import { expect, it } from "vitest";
import { measure } from "./metrics.ts";

it("a relayer reports the remaining trust only after it has read the time of expiry", async () => {
  const instruments = createInstruments();
  const attempts = { delivered: 0, duplicate: 0, failed: 0 };
  const unread: Progress = { from: 1, to: 2, sent: 0, delivered: 0, attempts, failedRounds: 0, term: 0, expiresAt: 0 };
  measure(instruments, [unread, { ...unread, from: 2, to: 1, expiresAt: Math.floor(Date.now() / 1000) + 3600 }]);
  const { text } = await instruments.scrape();
  expect(text.match(/^quorate_relay_trust_seconds.*/gm)).toEqual([expect.stringMatching(/from="2",to="1"} \d+$/)]);
});
