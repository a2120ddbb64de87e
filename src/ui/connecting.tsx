// What the page shows until the first sample arrives, and why that can take long.
import { useEffect, useState } from "preact/hooks";
import { Card, Empty, Problem } from "./kit/parts.tsx";
import type { Session } from "./live/session.ts";

/** An election and a login usually end within this time. */
const explainAfterMs = 3_000;

export function Connecting({ session }: { readonly session: Session }) {
  const [isLate, setLate] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setLate(true), explainAfterMs);
    return () => clearTimeout(timer);
  }, []);

  const hello = session.hello.value;
  const error = session.connectionError.value;
  if (!isLate || !hello?.requiresLogin) return <Empty>Connecting… {error}</Empty>;

  return (
    <Card title="Waiting for a quorum" class="login">
      <p role="alert">
        This cluster requires a login, and a login needs a quorum. The member responds, but seems to
        have none. The page continues when the quorum is back.
      </p>
      <Problem text={error} />
      <p>If a majority of the members still works, open the dashboard of one of them.</p>
      {hello.hasFaults ? (
        <p>
          To end injected faults, press <b>Heal all</b> or <b>Restart</b> in a tab that is still
          logged in. Without one, restart <code>quorlet dev</code>. That ends all faults, but keeps
          the data only if it has a data directory.
        </p>
      ) : (
        <p>
          Otherwise, start the members that are down, and repair their network or their disks. The
          log of each member says what it lacks.
        </p>
      )}
    </Card>
  );
}
