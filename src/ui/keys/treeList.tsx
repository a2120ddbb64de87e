// Draws the rows of a tree that are in sight, loads more when their end comes into sight, and keeps
// them fresh. The keyboard follows the tree pattern of WAI-ARIA.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Empty, Problem } from "../kit/parts.tsx";
import { formatHref } from "../kit/route.ts";
import { refreshMs, useLoaded } from "../kit/tasks.ts";
import { shownKey } from "../text/byteText.ts";
import { numberText } from "../text/numbers.ts";
import type { KeyTree, Place, Row } from "./keyTree.ts";

const rowPx = 28;
/** The number of rows that are drawn above and below the visible ones. */
const spareRows = 15;

interface TreeProps {
  readonly tree: KeyTree;
  /** Whether to read again what is in sight. A search is too much work for that. */
  readonly isLive: boolean;
  readonly chosenKey: string;
  readonly emptyText: string;
}

export function TreeList({ tree, isLive, chosenKey, emptyText }: TreeProps) {
  const box = useRef<HTMLDivElement>(null);
  const [topRow, setTopRow] = useState(0);
  const [cursorId, setCursorId] = useState<string>();
  useLayoutEffect(() => {
    box.current?.scrollTo(0, 0);
  }, [tree]);

  const rows = tree.rows.value;
  const first = Math.max(0, Math.min(topRow, rows.length) - spareRows);
  const drawn = rows.slice(first, topRow + Math.ceil(innerHeight / rowPx) + spareRows);
  const problem = useRows(tree, drawn, isLive);
  const cursor = Math.max(
    0,
    rows.findIndex(({ id }) => id === cursorId),
  );

  // A key that has the name of a folder follows it, and takes precedence.
  const chosenRow = rows.findLastIndex(({ entry }) => entry?.key === chosenKey);
  const isFolderLoaded =
    rows[chosenRow]?.isOpen === true && rows[chosenRow + 1]?.entry !== undefined;
  useLayoutEffect(() => {
    if (chosenRow >= 0) moveTo(chosenRow);
    // A folder moves to the top, so that its keys are in sight.
    if (isFolderLoaded) box.current?.scrollTo(0, chosenRow * rowPx);
  }, [tree, chosenKey, chosenRow >= 0, isFolderLoaded]);

  function choose({ id, entry }: Row): void {
    setCursorId(id);
    if (entry?.kind === "folder") tree.toggle(entry.key);
    else if (entry !== undefined) location.hash = formatHref("keys", entry.key);
  }

  function moveTo(wanted: number): void {
    let to = Math.max(0, Math.min(wanted, rows.length - 1));
    if (rows[to]?.entry === undefined) to--;
    setCursorId(rows[to]?.id);

    if (box.current === null) return;
    const { scrollTop, clientHeight } = box.current;
    box.current.scrollTop = Math.min(
      to * rowPx,
      Math.max(scrollTop, (to + 1) * rowPx - clientHeight),
    );
  }

  function onKeyDown(event: KeyboardEvent): void {
    const row = rows[cursor];
    const move = interpretKey(event.key, rows, cursor);
    if (row === undefined || move === undefined || event.altKey) return;

    event.preventDefault();
    if (move === "choose") choose(row);
    else moveTo(move);
  }

  return (
    <>
      <Problem text={problem} />
      {rows.length === 0 && <Empty>{emptyText}</Empty>}
      <div
        ref={box}
        class="tree"
        role="tree"
        aria-label="Keys"
        aria-activedescendant={`row-${cursor}`}
        tabIndex={0}
        hidden={rows.length === 0}
        onScroll={(event) => setTopRow(Math.floor(event.currentTarget.scrollTop / rowPx))}
        onKeyDown={onKeyDown}
      >
        <div style={{ height: `${rows.length * rowPx}px`, paddingTop: `${first * rowPx}px` }}>
          {drawn.map((row, i) => (
            // biome-ignore lint/a11y: the tree holds the focus and takes the keys for its rows.
            <div
              key={row.id}
              id={`row-${first + i}`}
              role="treeitem"
              class={first + i === cursor ? "cursor" : undefined}
              style={{ height: `${rowPx}px`, paddingLeft: `${row.depth + 0.5}rem` }}
              aria-level={row.depth + 1}
              aria-expanded={row.entry?.kind === "folder" ? row.isOpen : undefined}
              aria-selected={row === rows[chosenRow]}
              onClick={() => choose(row)}
            >
              <RowText row={row} />
            </div>
          ))}
        </div>
      </div>
    </>
  );
}

function RowText({ row: { entry, prefix } }: { readonly row: Row }) {
  if (entry === undefined) return <span class="muted">Loading…</span>;
  return (
    <>
      <code>{shownKey(entry.key.slice(prefix.length) || entry.key)}</code>
      {entry.kind === "folder" && <small class="muted">{numberText(entry.count)}</small>}
      {entry.kind === "deleted" && <span class="tag">deleted</span>}
    </>
  );
}

/** @returns why rows could not be loaded. */
function useRows(tree: KeyTree, drawn: readonly Row[], isLive: boolean): string | undefined {
  const rest = drawn.find(({ entry }) => entry === undefined);
  const more = useLoaded(
    async (signal) => rest && tree.load(rest, signal),
    [tree, rest?.prefix, rest?.from],
    refreshMs,
  );

  const inSight = useRef(drawn);
  inSight.current = drawn;
  async function refresh(signal: AbortSignal): Promise<void> {
    if (!isLive) return;

    const firstOfFolder = new Map<string, Place>();
    if (inSight.current.length === 0) firstOfFolder.set("", { prefix: "", from: "" });
    for (const row of inSight.current.toReversed()) {
      firstOfFolder.set(row.prefix, row);
      if (row.isOpen && row.entry) {
        firstOfFolder.set(row.entry.key, { prefix: row.entry.key, from: "" });
      }
    }

    for (const place of firstOfFolder.values()) await tree.load(place, signal);
  }

  const fresh = useLoaded(refresh, [tree], refreshMs);
  return more.problem ?? fresh.problem;
}

/** @returns the row to which a key moves the cursor, or that it chooses the cursor's row. */
function interpretKey(
  key: string,
  rows: readonly Row[],
  cursor: number,
): number | "choose" | undefined {
  const { entry, isOpen, depth = 0 } = rows[cursor] ?? {};
  const parent = rows.findLastIndex((row, i) => i < cursor && row.depth < depth);
  const parentOrSelf = parent < 0 ? cursor : parent;
  const childOrSelf = isOpen ? cursor + 1 : cursor;

  const moves: Readonly<Record<string, number | "choose">> = {
    ArrowDown: cursor + 1,
    ArrowUp: cursor - 1,
    PageDown: cursor + spareRows,
    PageUp: cursor - spareRows,
    Home: 0,
    End: rows.length - 1,
    ArrowRight: entry?.kind === "folder" && !isOpen ? "choose" : childOrSelf,
    ArrowLeft: isOpen ? "choose" : parentOrSelf,
    Enter: "choose",
    " ": "choose",
  };
  return moves[key];
}
