// The ends of all logs, one below the other, so that equal indexes stand in one column.
import { type RaftView, type Scene, tailEntriesMax } from "../../protocol/inspect/scene.ts";
import { Card, Table } from "../kit/parts.tsx";
import { numberText } from "../text/numbers.ts";

/** The class that colours a term; neighbours differ. */
export const termClass = (term: number): string => `term-${term % 4}`;

export function Logs({ scene: { members } }: { readonly scene: Scene }) {
  const newest = Math.max(...members.map(({ raft }) => raft?.last ?? 0));
  return (
    <Card title="Logs" class="logs" aside="Numbers are terms; filled entries are committed">
      <Table columns={["Member", "Newest entries", "Last", "Committed", "Applied"]}>
        {members.map(({ id, name, health, raft }) => (
          <tr key={id} class={health === "up" ? undefined : "stale"}>
            <th scope="row">{name}</th>
            <td>{raft && <Tail raft={raft} newest={newest} />}</td>
            <td>{raft && numberText(raft.last)}</td>
            <td>{raft && numberText(raft.commit)}</td>
            <td>{raft && numberText(raft.applied)}</td>
          </tr>
        ))}
      </Table>
    </Card>
  );
}

function Tail({
  raft: { last, commit, tail },
  newest,
}: {
  readonly raft: RaftView;
  readonly newest: number;
}) {
  // Members report at different moments. Under load their ends are too far apart to be aligned.
  const isApart = newest - last >= tailEntriesMax;
  const first = Math.max(1, (isApart ? last + 2 : newest + 1) - tailEntriesMax);
  const cellCount = isApart ? tailEntriesMax - 1 : tailEntriesMax;

  const cells = Array.from({ length: cellCount }, (_, i) => {
    const index = first + i;
    const term = tail[tail.length - 1 - (last - index)];
    if (term === undefined) return <i key={i}>{index <= last && "·"}</i>;
    return (
      <i key={i} class={`entry ${termClass(term)} ${index <= commit ? "committed" : ""}`}>
        {term % 100}
      </i>
    );
  });

  return (
    <span class="tail" role="img" aria-label={`${last - commit} not committed`}>
      {cells}
      {isApart && <i>…</i>}
    </span>
  );
}
