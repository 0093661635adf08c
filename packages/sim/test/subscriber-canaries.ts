// Broken rules of the reports of subscribers.
import { ShareDoubts, SubscriberReports } from "@quorate/redis/subscriber-reports";
import { subscribersAtOneMember, subscribersInCrashes } from "../src/scenario/named/subscribers.ts";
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
    sabotage: () => replace(ShareDoubts.prototype, "check", () => undefined),
    report: /subscribers: too many/,
  },
  {
    name: "doubts-need-a-server",
    about: "only members with a Redis server doubt the subscribers of a failed one",
    scenario: () => subscribersAtOneMember,
    sabotage() {
      const { check } = ShareDoubts.prototype;
      return replace(ShareDoubts.prototype, "check", function (this: ShareDoubts) {
        this.ports.askSeries(this.ports.self().number!, (series) => void (series === undefined || check.call(this)));
      });
    },
    report: /subscribers: too many/,
  },
];
