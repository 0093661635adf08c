// Connects the reports of subscribers to a replica, and doubts the shares of failed servers. The watch runs for as long as the replica,
// even if that has no Redis server. Otherwise the subscribers of the last member with a server would count for ever.
import { randomBytes } from "node:crypto";
import { performance } from "node:perf_hooks";
import { bytesOf, utf8 } from "@quorate/machine";
import { DEFAULT_DEADLINE_MS, type RunningReplica } from "@quorate/server";
import { type ReportPorts, ShareDoubts, type SubscriberReports } from "./subscriber-reports.ts";

const PEER_SERVICE = "subscribers";
const CHECK_MS = 1000;

export interface ShareWatch {
  readonly ports: ReportPorts;
  /** The reports of the replica's server, while that is open. */
  reports: SubscriberReports | undefined;
}

const watches = new WeakMap<RunningReplica, ShareWatch>();

/** Returns the watch of a replica. The first call starts it. */
export function shareWatchOf(replica: RunningReplica): ShareWatch {
  const watch = watches.get(replica) ?? startWatch(replica);
  watches.set(replica, watch);
  return watch;
}

function startWatch(replica: RunningReplica): ShareWatch {
  const ownSeries = (): string | undefined => watch.reports?.series;
  const watch: ShareWatch = { ports: portsOf(replica, ownSeries), reports: undefined };
  replica.peers.serve(PEER_SERVICE, { up: () => {}, down: () => {}, answer: ownSeries });
  const doubts = new ShareDoubts(watch.ports);
  const timer = setInterval(() => doubts.check(), CHECK_MS).unref();
  void replica.stopped.then(() => clearInterval(timer));
  return watch;
}

function portsOf(replica: RunningReplica, ownSeries: () => string | undefined): ReportPorts {
  return {
    self: () => ({
      number: replica.number,
      isMember: replica.role === "member",
      observer: replica.role === "observer" ? utf8(replica.name) : "",
    }),
    submit(words, answer) {
      const submission = { words: words.map(bytesOf), user: "", notAfter: replica.now() + DEFAULT_DEADLINE_MS };
      // With an origin of their own, reports do not wait behind the postponed commands of others.
      replica.submit({ ...submission, origin: this }, (outcome) =>
        answer(outcome.kind === "reply" ? outcome.reply : undefined),
      );
    },
    query(words) {
      const outcome = replica.readStale(words.map(bytesOf));
      return outcome.kind === "reply" ? outcome.reply : undefined;
    },
    askSeries(member, answer) {
      if (member === replica.number) answer(ownSeries());
      else void replica.peers.request(PEER_SERVICE, member, "series").then(answer);
    },
    newSeries: () => randomBytes(9).toString("base64url"),
    now: () => performance.now(),
    after: (delay, run) => void (delay === 0 ? setImmediate(run) : setTimeout(run, delay).unref()),
  };
}
