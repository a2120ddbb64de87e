// A page of a key's revisions. Tab reaches only the chosen one, and the arrow keys choose another.
import { useLayoutEffect, useRef } from "preact/hooks";
import type { KeyRevision } from "../../protocol/inspect/protocol.ts";
import { Scroller } from "../kit/parts.tsx";
import { clockText, numberText } from "../text/numbers.ts";

interface RevisionListProps {
  /** Identifies the page. A new page scrolls to its chosen revision. */
  readonly from: number | undefined;
  readonly items: readonly KeyRevision[];
  readonly chosen: KeyRevision;
  readonly onPick: (revision: number) => void;
}

export function RevisionList({ from, items, chosen, onPick }: RevisionListProps) {
  const toolbar = useRef<HTMLDivElement>(null);
  const index = items.indexOf(chosen);
  const buttonAt = (at: number) => toolbar.current?.querySelectorAll("button")[at];

  // `scrollIntoView` would also move the window.
  useLayoutEffect(() => {
    toolbar.current?.parentElement?.scrollTo(0, buttonAt(index)?.offsetTop ?? 0);
  }, [from]);

  function onKeyDown(event: KeyboardEvent): void {
    const moves: Readonly<Record<string, number>> = {
      ArrowDown: index + 1,
      ArrowUp: index - 1,
      Home: 0,
      End: items.length - 1,
    };
    const to = moves[event.key];
    if (to === undefined || event.altKey) return;

    event.preventDefault();
    buttonAt(to)?.focus();
    buttonAt(to)?.click();
  }

  return (
    <Scroller label="List of revisions">
      <div ref={toolbar} role="toolbar" aria-orientation="vertical" onKeyDown={onKeyDown}>
        {items.map((item) => (
          <button
            key={item.revision}
            type="button"
            aria-pressed={item === chosen}
            tabIndex={item === chosen ? 0 : -1}
            onClick={() => onPick(item.revision)}
          >
            {numberText(item.revision)}{" "}
            <small class="muted">
              {item.timeMs === undefined ? "time unknown" : clockText(item.timeMs)}
            </small>{" "}
            <span class="muted">{describeChange(item)}</span>
          </button>
        ))}
      </div>
    </Scroller>
  );
}

function describeChange({ version }: KeyRevision): string {
  if (version === 0) return "deleted";
  if (version === 1) return "created";
  return `version ${numberText(version)}`;
}
