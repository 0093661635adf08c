// The console: navigation, sign-in, and the page that the URL names. Playground and lessons are loaded when they are opened.
import { type FunctionComponent, render } from "preact";
import { isSignInNeeded } from "./cluster/api.ts";
import { isWebsite, start } from "./cluster/live.ts";
import { SignIn } from "./cluster/sign-in.tsx";
import { SilentReplica } from "./cluster/silent-replica.tsx";
import { CommandLine } from "./command-line/command-line.tsx";
import { DataBrowser } from "./data/data-browser.tsx";
import { loadedPage } from "./loaded-page.tsx";
import { Members } from "./members/members.tsx";
import { Navigation } from "./navigation.tsx";
import { Administration } from "./operate/administration.tsx";
import { Agreement } from "./operate/agreement.tsx";
import { BreakIt } from "./operate/break-it.tsx";
import { Overview } from "./overview/overview.tsx";
import { page } from "./route.ts";
import { Votes } from "./votes/votes.tsx";
import "./style/base.css";
import "./style/cluster.css";
import "./style/learn.css";
import "./style/votes.css";
import "./style/members.css";
import "./style/audit.css";
import "./style/search.css";
import "./style/feeds.css";
import "./style/etcd.css";

/** The pages about this cluster, by path. They need a connection to the replica. */
const CLUSTER: Readonly<Record<string, FunctionComponent>> = {
  "": Overview,
  data: DataBrowser,
  search: loadedPage(() => import("./search/search.tsx")),
  feeds: loadedPage(() => import("./feeds/feeds.tsx")),
  etcd: loadedPage(() => import("./etcd/etcd.tsx")),
  commands: CommandLine,
  votes: Votes,
  members: Members,
  ledger: loadedPage(() => import("./ledger/explorer.tsx")),
  administration: Administration,
  audit: loadedPage(() => import("./audit/audit.tsx")),
  agreement: Agreement,
  break: BreakIt,
};
/** The pages that work without a replica, by path. */
const LESSONS: Readonly<Record<string, FunctionComponent>> = {
  tour: loadedPage(() => import("./learn/tour.tsx")),
  calculator: loadedPage(() => import("./learn/calculator.tsx")),
  playground: loadedPage(() => import("./playground/playground.tsx")),
};

function App() {
  const Lesson = LESSONS[page.value] ?? (isWebsite.value ? LESSONS["tour"] : undefined);
  return (
    <>
      <Navigation />
      <main id="main" tabIndex={-1}>
        {Lesson === undefined ? <ClusterPage /> : <Lesson />}
      </main>
    </>
  );
}

function ClusterPage() {
  if (isSignInNeeded.value) return <SignIn />;
  const Page = CLUSTER[page.value] ?? Overview;
  return (
    <>
      <SilentReplica />
      <Page />
    </>
  );
}

start();
render(<App />, document.getElementById("app")!);
