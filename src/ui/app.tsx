// The page layout: the logged-in user, the current view and the cluster's health.
import { type ComponentType, Fragment } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Credentials } from "../client/connection/channel.ts";
import { ClusterView } from "./cluster/clusterView.tsx";
import { Connecting } from "./connecting.tsx";
import { KeysView } from "./keys/keysView.tsx";
import { discardEdit, unsavedEdit } from "./keys/unsavedEdit.ts";
import { DetachedActions } from "./kit/detachedActions.tsx";
import { Problem } from "./kit/parts.tsx";
import { QuestionDialog } from "./kit/question.tsx";
import { returnCount, route, useUnloadWarning } from "./kit/route.ts";
import { useKeptScroll } from "./kit/scroll.ts";
import { LeasesView } from "./lists/leasesView.tsx";
import { UsersView } from "./lists/usersView.tsx";
import { WatchView } from "./lists/watchView.tsx";
import { Session, type ViewProps } from "./live/session.ts";
import { LocksView } from "./locks/locksView.tsx";
import { Login, RejectedCommand } from "./login.tsx";
import { preloadSimulator } from "./simulator/record.ts";
import { SimulatorView } from "./simulator/simulatorView.tsx";
import { Banners, Status } from "./status.tsx";
import { UsageView } from "./usage/usageView.tsx";

interface View {
  readonly name: string;
  readonly title: string;
  readonly Body: ComponentType<ViewProps>;
  /** Whether it works without a cluster, and so without a user. */
  readonly isStandalone?: boolean;
}

const views: readonly [View, ...View[]] = [
  { name: "cluster", title: "Cluster", Body: ClusterView },
  { name: "keys", title: "Keys", Body: KeysView },
  { name: "usage", title: "Usage", Body: UsageView },
  { name: "watch", title: "Watch", Body: WatchView },
  { name: "leases", title: "Leases", Body: LeasesView },
  { name: "locks", title: "Locks", Body: LocksView },
  { name: "users", title: "Users", Body: UsersView },
  { name: "simulator", title: "Simulator", Body: SimulatorView, isStandalone: true },
];

export function App() {
  // The password stays in this tab's memory: nothing is stored, and there is no cookie to misuse.
  const [credentials, setCredentials] = useState<Credentials>();
  const latest = useRef<Session | undefined>(undefined);
  const session = useMemo(() => new Session(credentials, latest.current), [credentials]);
  latest.current = session;
  useEffect(() => () => session.close(), [session]);

  // The user may kill the member that serves the simulator's script.
  useEffect(() => {
    if (session.isDevelopment) preloadSimulator();
  }, [session.isDevelopment]);

  const { view: viewName, subject } = route.value;
  useKeptScroll();
  useUnloadWarning(() => unsavedEdit.peek() !== undefined);
  const view = views.find(({ name }) => name === viewName) ?? views[0];
  useEffect(() => {
    document.title = `${view.title} · Quorlet`;
  }, [view]);

  const phase = view.isStandalone ? "open" : session.phase.value;
  const isLive = phase === "open" && !view.isStandalone;
  const isClusterView = isLive && view.name === "cluster";

  function logOut(): void {
    if (discardEdit()) setCredentials(undefined);
  }

  return (
    <>
      <header class="top">
        <span class="brand">
          <img src="icon.svg" alt="" width="24" height="24" />
          Quorlet
        </span>
        <nav aria-label="Views">
          {views.map(({ name, title }) => (
            <a key={name} href={`#/${name}`} aria-current={name === view.name ? "page" : undefined}>
              {title}
            </a>
          ))}
        </nav>
        {isLive && (
          <div class="row">
            <Status session={session} />
            {credentials && (
              <button type="button" onClick={logOut}>
                Log out {credentials.user}
              </button>
            )}
          </div>
        )}
      </header>
      <main>
        <h1 class="unseen">{view.title}</h1>
        {phase === "open" && (
          <Fragment key={returnCount.value}>
            <view.Body session={session} subject={subject} />
            <QuestionDialog />
          </Fragment>
        )}
        {phase === "connecting" && <Connecting session={session} />}
        {phase === "needsLogin" && (
          <Login
            rejectedUser={credentials?.user}
            wasAccepted={session.wasOpen}
            onLogIn={setCredentials}
          />
        )}
        {phase === "rejected" && <RejectedCommand error={session.connectionError.value} />}
        {!isClusterView && (
          <div class="banners">
            {isLive && <Banners session={session} />}
            <Problem text={session.sampleLoad.problem.value} />
            <DetachedActions />
          </div>
        )}
      </main>
    </>
  );
}
