// Lists the revisions of a key, compares two of them, and restores an earlier value.

import { useRef, useState } from "preact/hooks";
import { emptyBytes, fromLatin1 } from "../../base/bytes.ts";
import type { KeyRevision } from "../../server/inspect/protocol.ts";
import { Select } from "../kit/inputs.tsx";
import { Card, Problem, Scroller } from "../kit/parts.tsx";
import { useLoaded } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";
import { clockText, numberText } from "../text/numbers.ts";
import { Difference } from "./difference.tsx";

interface RevisionsProps {
  readonly session: Session;
  readonly name: string;
  /** The key's revision; undefined if it does not exist. */
  readonly current: number | undefined;
  readonly onRevert: ((value: Uint8Array) => void) | undefined;
}

export function Revisions(props: RevisionsProps) {
  const { session, name, current } = props;
  const [from, setFrom] = useState(0);
  const [picked, pick] = useState<number>();
  const { value, problem } = useLoaded(
    () => session.request("History", { key: name, from }),
    [from, current],
  );

  // Keep the list on screen while a newer one loads.
  const kept = useRef(value);
  kept.current = value ?? kept.current;
  const { items = [], next } = kept.current ?? {};
  const chosen = items.find(({ revision }) => revision === picked) ?? items[0];
  if (chosen === undefined && from === 0) return <Problem text={problem} />;

  const paging = (
    <>
      {from > 0 && (
        <button type="button" onClick={() => setFrom(0)}>
          Newest
        </button>
      )}
      {next === undefined ? (
        "since the last compaction"
      ) : (
        <button type="button" onClick={() => setFrom(next + 1)}>
          Older
        </button>
      )}
    </>
  );

  return (
    <Card title="Revisions" aside={paging}>
      <Problem text={problem} />
      <div class="revisions">
        <Scroller label="List of revisions">
          {items.map((item) => (
            <button
              key={item.revision}
              type="button"
              aria-pressed={item === chosen}
              onClick={() => pick(item.revision)}
            >
              {numberText(item.revision)}{" "}
              <small class="muted">
                {item.timeMs === undefined ? "time unknown" : clockText(item.timeMs)}
              </small>{" "}
              <span class="muted">{describeChange(item)}</span>
            </button>
          ))}
        </Scroller>
        {chosen && <Comparison key={chosen.revision} {...props} chosen={chosen} items={items} />}
      </div>
    </Card>
  );
}

function describeChange({ version }: KeyRevision): string {
  if (version === 0) return "deleted";
  if (version === 1) return "created";
  return `version ${numberText(version)}`;
}

interface ComparisonProps extends RevisionsProps {
  readonly chosen: KeyRevision;
  readonly items: readonly KeyRevision[];
}

function Comparison({ session, name, current, onRevert, chosen, items }: ComparisonProps) {
  const others = items.filter((item) => item !== chosen).map(({ revision }) => revision);
  const [base, setBase] = useState(others.find((revision) => revision < chosen.revision));

  async function valueAt(revision: number | undefined): Promise<Uint8Array> {
    const item = items.find((each) => each.revision === revision);
    const pair =
      item &&
      (await session.client.get(fromLatin1(name), { revision: item.readAt, serializable: true }));
    return pair?.value ?? emptyBytes;
  }

  const { value: sides, problem } = useLoaded(
    async () => ({ before: await valueAt(base), after: await valueAt(chosen.revision) }),
    [base],
  );
  const isPastPut = chosen.version > 0 && chosen.revision !== current;

  return (
    <div class="stack">
      <div class="row">
        <span>Revision {numberText(chosen.revision)} compared with</span>
        <Select
          label="Compare with"
          value={base}
          options={[...others, undefined]}
          textOf={(revision) => (revision === undefined ? "nothing" : numberText(revision))}
          onInput={setBase}
        />
        {onRevert && sides && isPastPut && (
          <button type="button" class="apart" onClick={() => onRevert(sides.after)}>
            Restore
          </button>
        )}
      </div>
      <Problem text={problem} />
      {sides && <Difference label="Difference" {...sides} />}
    </div>
  );
}
