// Lists who watches which keys. Each member knows only its own watchers, so all are asked.
import { Card, Empty, Problem, Scroller, Table } from "../kit/parts.tsx";
import { refreshMs, useLoaded } from "../kit/tasks.ts";
import { inspect } from "../live/inspect.ts";
import type { Session } from "../live/session.ts";
import { shownInterval } from "../text/byteText.ts";

export function Watchers({ session }: { readonly session: Session }) {
  const { value: lists, problem } = useLoaded(
    () => fetchWatcherLists(session),
    [session],
    refreshMs,
  );
  const rows = lists?.flatMap(({ name, watchers }) =>
    watchers.map((watcher) => ({ ...watcher, name })),
  );

  return (
    <Card title="Watchers" aside={lists?.some(({ isComplete }) => !isComplete) && "list truncated"}>
      <Problem text={problem} />
      {rows?.length === 0 ? (
        <Empty>No watchers to show.</Empty>
      ) : (
        <Scroller label="List of watchers">
          <Table columns={["Keys", "Client", "Member", "State"]}>
            {rows?.map(({ keys, address, name, isBehind }, i) => (
              <tr key={i}>
                <td>
                  <code>{shownInterval(keys)}</code>
                </td>
                <td>{address || "–"}</td>
                <td>{name}</td>
                <td>
                  <span class={`tag ${isBehind ? "warn" : "good"}`}>
                    {isBehind ? "catching up" : "live"}
                  </span>
                </td>
              </tr>
            ))}
          </Table>
        </Scroller>
      )}
    </Card>
  );
}

function fetchWatcherLists({ directory, links }: Session) {
  const requests = directory.flatMap(({ id, name }) => {
    const link = links.of(id);
    return link?.isResponsive
      ? [inspect(link.channel, "Watchers", {}).then((list) => ({ ...list, name }))]
      : [];
  });
  return Promise.all(requests);
}
