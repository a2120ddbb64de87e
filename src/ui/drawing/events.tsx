// Lists elections and faults, newest first. Each has a link that moves the timeline to it.
import { useState } from "preact/hooks";
import { Card, Empty, Scroller, ShowMore } from "../kit/parts.tsx";
import type { ClusterEvent } from "./clusterEvents.ts";

const shownAtFirst = 50;

interface EventsProps {
  readonly events: readonly ClusterEvent[];
  readonly timeText: (atMs: number) => string;
  readonly onSeek: (position: number) => void;
}

export function Events({ events, timeText, onSeek }: EventsProps) {
  const [limit, setLimit] = useState(shownAtFirst);
  return (
    <Card title="Events" class="feed">
      <Scroller label="List of events">
        {events.length === 0 && <Empty>No elections or faults in this period.</Empty>}
        <ol>
          {events
            .slice(-limit)
            .reverse()
            .map(({ position, atMs, isTimeUpperBound, text, tone }) => (
              <li key={`${atMs} ${text}`}>
                <span class={`status ${tone}`}>{text}</span>
                <button type="button" class="link" onClick={() => onSeek(position)}>
                  {isTimeUpperBound && "before "}
                  {timeText(atMs)}
                </button>
              </li>
            ))}
          <ShowMore shown={limit} total={events.length} onShow={setLimit} />
        </ol>
      </Scroller>
    </Card>
  );
}
