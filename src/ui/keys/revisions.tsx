// Lists the revisions of a key, compares two of them, and restores an earlier value.

import { useRef } from "preact/hooks";
import { emptyBytes, fromLatin1 } from "../../base/bytes.ts";
import type { KeyValue } from "../../client/kv/results.ts";
import type { KeyRevision } from "../../protocol/inspect/protocol.ts";
import { Button, Select } from "../kit/inputs.tsx";
import { Card, Problem, Scroller } from "../kit/parts.tsx";
import { useKeptState } from "../kit/route.ts";
import { refreshMs, useLoaded } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";
import { clockText, numberText } from "../text/numbers.ts";
import { Difference } from "./difference.tsx";

/** Stands for a comparison with an empty value. */
const noRevision = 0;

interface RevisionsProps {
  readonly session: Session;
  readonly name: string;
  /** The key's revision; undefined if it does not exist. */
  readonly current: number | undefined;
  readonly onRestore: ((pair: KeyValue) => void) | undefined;
}

export function Revisions(props: RevisionsProps) {
  const { session, name, current } = props;
  const [from, setFrom] = useKeptState("from", 0);
  const [picked, pick] = useKeptState("revision", 0);
  // A compaction shortens the list without changing the key.
  const { value, problem } = useLoaded(
    () => session.request("History", { key: name, from }),
    [from, current],
    refreshMs,
  );

  // Keep the list on screen while a newer one loads.
  const kept = useRef(value);
  kept.current = value ?? kept.current;
  const { items = [], next } = kept.current ?? {};
  // The last revision of a page is only compared with. It is listed first on the next page.
  const listed = next === undefined || items.length === 1 ? items : items.slice(0, -1);
  const chosen = listed.find(({ revision }) => revision === picked) ?? listed[0];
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
          {listed.map((item) => (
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

interface Sides {
  readonly before: KeyValue | undefined;
  readonly after: KeyValue | undefined;
}

function Comparison({ session, name, current, onRestore, chosen, items }: ComparisonProps) {
  const others = items.filter((item) => item !== chosen).map(({ revision }) => revision);
  const options = [...others, noRevision];
  const [picked, pick] = useKeptState<number | undefined>(`base of ${chosen.revision}`, undefined);
  const base =
    options.find((revision) => revision === picked) ??
    others.find((revision) => revision < chosen.revision) ??
    noRevision;
  const baseItem = items.find(({ revision }) => revision === base);

  const { value: sides, problem } = useLoaded(
    async (_signal, known: Sides | undefined) =>
      known ?? {
        before: await readRevision(session, name, baseItem),
        after: await readRevision(session, name, chosen),
      },
    [baseItem?.readAt, chosen.readAt],
    refreshMs,
  );
  const restorable = chosen.revision === current ? undefined : sides?.after;

  return (
    <div class="stack">
      <div class="row">
        <span>Revision {numberText(chosen.revision)} compared with</span>
        <Select
          label="Compare with"
          value={base}
          options={options}
          textOf={(revision) => (revision === noRevision ? "nothing" : numberText(revision))}
          onInput={pick}
        />
        {onRestore && restorable && (
          <Button class="apart" onPress={() => onRestore(restorable)}>
            Restore
          </Button>
        )}
      </div>
      <Problem text={problem} />
      {sides && (
        <Difference
          label="Difference"
          before={sides.before?.value ?? emptyBytes}
          after={sides.after?.value ?? emptyBytes}
        />
      )}
    </div>
  );
}

/** Returns the lease that a deleted key had last, or 0. */
export async function findLastLease(session: Session, name: string): Promise<bigint> {
  const { items } = await session.request("History", { key: name, from: 0 });
  const lastPut = items.find(({ version }) => version > 0);
  return (await readRevision(session, name, lastPut))?.lease ?? 0n;
}

async function readRevision(
  { client }: Session,
  name: string,
  item: KeyRevision | undefined,
): Promise<KeyValue | undefined> {
  return item && client.get(fromLatin1(name), { revision: item.readAt, serializable: true });
}
