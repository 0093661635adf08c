// Broken rules of the reports of subscribers.
import { SubscriberReports } from "@quorate/redis/subscriber-reports";
import { subscribersInCrashes } from "../src/scenario/named/subscribers.ts";
import { type Canary, replace } from "./canary.ts";

const scenario = () => subscribersInCrashes;

export const SUBSCRIBER_CANARIES: readonly Canary[] = [
  {
    name: "confirmed-before-counted",
    about: "a subscription is confirmed before its report is applied",
    scenario,
    sabotage: () => replace(SubscriberReports.prototype, "whenCounted", () => undefined),
    report: /subscribers: too few/,
  },
  {
    name: "failed-replica-counts",
    about: "no replica doubts the subscribers of a failed one",
    scenario,
    sabotage: () => replace(SubscriberReports.prototype, "check", () => undefined),
    report: /subscribers: too many/,
  },
];
