// Lists elections and faults, newest first. Each has a link that moves the timeline to it.
import { Card, Empty, Omitted, Scroller } from "../kit/parts.tsx";
import type { ClusterEvent } from "./clusterEvents.ts";

const shownMax = 50;

interface EventsProps {
  readonly events: readonly ClusterEvent[];
  readonly timeText: (atMs: number) => string;
  readonly onSeek: (position: number) => void;
}

export function Events({ events, timeText, onSeek }: EventsProps) {
  return (
    <Card title="Events" class="feed">
      <Scroller label="List of events">
        {events.length === 0 && <Empty>No elections or faults in this period.</Empty>}
        <ol>
          {events
            .slice(-shownMax)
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
          <Omitted count={events.length - shownMax} />
        </ol>
      </Scroller>
    </Card>
  );
}
