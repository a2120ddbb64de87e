// Draws the rows of a tree that are in sight, loads more when their end comes into sight, and keeps
// them fresh. The keyboard follows the tree pattern of WAI-ARIA.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Empty, Problem } from "../kit/parts.tsx";
import { formatHref, recallDetail, useDetail } from "../kit/route.ts";
import { refreshMs, useLoaded } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";
import { useAddressedFolders } from "./addressedFolders.ts";
import { createKeySource, type KeySource, type Query } from "./keySource.ts";
import type { Extent, Row } from "./keyTree.ts";
import { describeRow, RowText } from "./rowText.tsx";

const rowPx = 28;
/** The number of rows that are drawn above and below the visible ones. */
const spareRows = 15;

interface TreeProps {
  readonly session: Session;
  /** Changes of this property are ignored; another query needs a new component. */
  readonly query: Query;
  readonly chosenKey: string;
  readonly emptyText: string;
}

/** What a history entry has shown of the tree. */
interface Bookmark {
  readonly query: Query;
  readonly chosenKey: string;
  readonly extent: Extent;
  readonly cursorId: string | undefined;
  /** The top row is found by its ID, since keys may be added above it. */
  readonly topId: string | undefined;
  readonly scrollPx: number;
}

export function TreeList({ session, query, chosenKey, emptyText }: TreeProps) {
  // The folders are kept during a search.
  const detailName = query.text === "" ? "folders" : "results";
  const [source] = useState(() => createKeySource(session, query));
  const [bookmark] = useState(() => recallBookmark(detailName, query));
  const { tree } = source;

  const box = useRef<HTMLDivElement>(null);
  const [scrollPx, setScrollPx] = useState(0);
  const [cursorId, setCursorId] = useState(bookmark?.cursorId);

  const rows = tree.rows.value;
  const topRow = Math.floor(scrollPx / rowPx);
  const first = Math.max(0, Math.min(topRow, rows.length) - spareRows);
  const drawn = rows.slice(first, topRow + Math.ceil(innerHeight / rowPx) + spareRows);
  const problem = useRows(source, drawn, chosenKey);
  const cursor = Math.max(
    0,
    rows.findIndex(({ id }) => id === cursorId),
  );

  const isRestored = useRestored(source, bookmark, (px) => {
    box.current?.scrollTo(0, px);
    setScrollPx(box.current?.scrollTop ?? 0);
  });
  const topId = rows[topRow]?.id;
  const current: Bookmark = { query, chosenKey, extent: tree.extent, cursorId, topId, scrollPx };
  useDetail(detailName, isRestored ? current : undefined);

  // The user may have scrolled away from the key of the bookmark, or closed its folder.
  const hasChosenAnew = useRef(false);
  hasChosenAnew.current ||= chosenKey !== bookmark?.chosenKey;
  const addressed = useAddressedFolders(source);
  // A copied address leads to the folder that was opened last, until the user chooses a key.
  const lastFolder = useRef(bookmark ? "" : (addressed.folders.at(-1) ?? ""));
  if (chosenKey !== "") lastFolder.current = "";
  const revealedKey = isRestored && hasChosenAnew.current ? chosenKey || lastFolder.current : "";
  useLoaded(async (signal) => revealedKey && source.reveal(revealedKey, signal), [revealedKey]);

  // A key that has the name of a folder follows it, and takes precedence.
  const findRow = (key: string): number => rows.findLastIndex(({ entry }) => entry?.key === key);
  const chosenRow = findRow(chosenKey);
  const revealedRow = findRow(revealedKey);
  const isFolderLoaded =
    rows[revealedRow]?.isOpen === true && rows[revealedRow + 1]?.entry !== undefined;
  useLayoutEffect(() => {
    if (revealedRow < 0) return;

    moveTo(revealedRow);
    // A folder moves to the top, so that its keys are in sight.
    if (isFolderLoaded) box.current?.scrollTo(0, revealedRow * rowPx);
  }, [revealedKey, revealedRow >= 0, isFolderLoaded]);

  function choose({ id, entry }: Row): void {
    setCursorId(id);
    if (entry === undefined) return;

    if (entry.kind === "folder") tree.toggle(entry.key);
    addressed.update();
    if (entry.kind !== "folder") location.hash = formatHref("keys", entry.key);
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
        hidden={problem ? rows.every(({ entry }) => entry === undefined) : rows.length === 0}
        onScroll={(event) => setScrollPx(event.currentTarget.scrollTop)}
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
              aria-label={describeRow(row)}
              aria-level={row.depth + 1}
              aria-expanded={row.entry?.kind === "folder" ? row.isOpen : undefined}
              aria-selected={row === rows[chosenRow]}
              onClick={() => choose(row)}
            >
              <RowText
                row={row}
                hasFailed={problem !== undefined}
                above={rows[first + i - 1]}
                below={rows[first + i + 1]}
              />
            </div>
          ))}
        </div>
      </div>
    </>
  );
}

function recallBookmark(name: string, query: Query): Bookmark | undefined {
  const bookmark = recallDetail<Bookmark>(name);
  return JSON.stringify(bookmark?.query) === JSON.stringify(query) ? bookmark : undefined;
}

/** Loads the rows of a bookmark, and scrolls to its position. @returns whether that is done. */
function useRestored(
  { tree }: KeySource,
  bookmark: Bookmark | undefined,
  scrollTo: (px: number) => void,
): boolean {
  const { value, problem } = useLoaded(async (signal) => {
    await tree.restore(bookmark?.extent ?? [], signal);
    return true;
  }, []);
  const isRestored = bookmark === undefined || value === true || problem !== undefined;

  useLayoutEffect(() => {
    if (!isRestored || bookmark === undefined || bookmark.scrollPx === 0) return;

    const { topId, scrollPx } = bookmark;
    const topRow = tree.rows.value.findIndex(({ id }) => id === topId);
    scrollTo(topRow < 0 ? scrollPx : topRow * rowPx + (scrollPx % rowPx));
  }, [isRestored]);
  return isRestored;
}

/** @returns why rows could not be loaded. */
function useRows(source: KeySource, drawn: readonly Row[], chosenKey: string): string | undefined {
  const rest = drawn.find(({ entry }) => entry === undefined);
  const more = useLoaded(
    async (signal) => rest && source.tree.load(rest, signal),
    [rest?.prefix, rest?.from],
    refreshMs,
  );

  const inSight = useRef(drawn);
  inSight.current = drawn;
  const fresh = useLoaded(
    (signal) => source.refresh(inSight.current, chosenKey, signal),
    [chosenKey],
    refreshMs,
  );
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
