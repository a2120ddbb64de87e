// The events of a watch. A long value is shown around its change, and can be expanded in its row.
import { useMemo, useState } from "preact/hooks";
import { emptyBytes, toLatin1 } from "../../base/bytes.ts";
import { Difference, Marked, type Sides } from "../keys/difference.tsx";
import { KeyLink, LiveList, Table } from "../kit/parts.tsx";
import { joinExcerpt } from "../text/excerpt.ts";
import { numberText } from "../text/numbers.ts";
import { excerptChange } from "../text/valueText.ts";
import type { Feed } from "./changeFeed.ts";

export function ChangeTable({ events }: Pick<Feed, "events">) {
  return (
    <LiveList label="List of changes" items={events}>
      {(shown) => (
        <Table columns={["Revision", "Key", "Value"]}>
          {shown.map((event) => (
            <ChangeRow key={`${event.revision} ${toLatin1(event.pair.key)}`} event={event} />
          ))}
        </Table>
      )}
    </LiveList>
  );
}

function ChangeRow({ event }: { readonly event: Feed["events"][number] }) {
  const { kind, pair, previous } = event;
  return (
    <tr>
      <td>{numberText(pair.modRevision)}</td>
      <td>
        <KeyLink name={toLatin1(pair.key)} />
      </td>
      <td>
        {kind === "put" ? (
          <ChangedValue before={previous?.value ?? emptyBytes} after={pair.value} />
        ) : (
          <span class="tag bad">deleted</span>
        )}
      </td>
    </tr>
  );
}

function ChangedValue({ before, after }: Sides) {
  const [isOpen, setOpen] = useState(false);
  const { excerpt, isWhole } = useMemo(() => excerptChange(before, after), [before, after]);
  const text = (
    <code>{before.length > 0 ? <Marked excerpt={excerpt} /> : joinExcerpt(excerpt)}</code>
  );
  if (isWhole) return text;

  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{text}</summary>
      {isOpen && <Difference label="Changed value" before={before} after={after} />}
    </details>
  );
}
