// Lists the revisions of a key, compares two of them, and restores an earlier value.

import { useLayoutEffect, useRef } from "preact/hooks";
import { fromLatin1 } from "../../base/bytes.ts";
import type { KeyValue } from "../../client/kv/results.ts";
import type { KeyRevision, ResponseOf } from "../../protocol/inspect/protocol.ts";
import { Button, Select } from "../kit/inputs.tsx";
import { Card, Problem } from "../kit/parts.tsx";
import { useKeptState } from "../kit/route.ts";
import { refreshMs, useLoaded } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";
import { numberText } from "../text/numbers.ts";
import { KeyDifference } from "./difference.tsx";
import { RevisionList } from "./revisionList.tsx";

/** Stands for a comparison with an empty value. */
const noRevision = 0;

interface RevisionsProps {
  readonly session: Session;
  readonly name: string;
  /** The key's revision; undefined if it does not exist. */
  readonly current: number | undefined;
  readonly onRestore: ((pair: KeyValue) => void) | undefined;
}

/** A page of a key's revisions, newest first. */
interface Page extends ResponseOf<"History"> {
  readonly from: number;
  readonly listed: readonly KeyRevision[];
}

export function Revisions(props: RevisionsProps) {
  const { session, name, current } = props;
  const [from, setFrom] = useKeptState("from", 0);
  const [picked, pick] = useKeptState("revision", 0);
  // A compaction shortens the list without changing the key.
  const { value, problem } = useLoaded(
    () => fetchPage(session, name, from),
    [from, current],
    refreshMs,
  );

  // If new revisions push the picked one off the page, the page that begins with it is shown.
  const oldest = value?.next === undefined ? undefined : value.listed.at(-1);
  const isPushedOff = picked > 0 && picked < (oldest?.revision ?? 0);
  useLayoutEffect(() => {
    if (isPushedOff) setFrom(picked);
  }, [isPushedOff]);

  // Keep the list on screen while a newer one loads.
  const kept = useRef(value);
  if (value !== undefined && !isPushedOff) kept.current = value;
  const { items = [], listed = [], next } = kept.current ?? {};
  const chosen = listed.find(({ revision }) => revision === picked) ?? listed[0];
  if (chosen === undefined && from === 0) return <Problem text={problem} />;

  function turnTo(revision: number): void {
    setFrom(revision);
    pick(0);
  }

  const paging = (
    <>
      {from > 0 && (
        <button type="button" onClick={() => turnTo(0)}>
          Newest
        </button>
      )}
      {next === undefined ? (
        "since the last compaction"
      ) : (
        <button type="button" onClick={() => turnTo(next + 1)}>
          Older
        </button>
      )}
    </>
  );

  return (
    <Card title="Revisions" aside={paging}>
      <Problem text={problem} />
      {chosen && (
        // Otherwise, the next write would replace the comparison that has the focus.
        <div class="revisions" onFocusIn={() => pick(chosen.revision)}>
          <RevisionList from={kept.current?.from} items={listed} chosen={chosen} onPick={pick} />
          <Comparison key={chosen.revision} {...props} chosen={chosen} items={items} />
        </div>
      )}
    </Card>
  );
}

async function fetchPage(session: Session, key: string, from: number): Promise<Page> {
  const { items, next } = await session.request("History", { key, from });
  // The last revision of a page is only compared with. It is listed first on the next page.
  const listed = next === undefined || items.length === 1 ? items : items.slice(0, -1);
  return { from, items, listed, next };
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
      {sides && <KeyDifference label="Difference" before={sides.before} after={sides.after} />}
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
