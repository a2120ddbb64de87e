// Lists this member's watchers, as far as the user may read the watched keys.
import { backupWatchId, laggingBackupWatchId } from "../../protocol/backupWatch.ts";
import type { WatcherEntry, WatcherList } from "../../protocol/inspect/protocol.ts";
import { Pace } from "../../state/watch/stream.ts";
import type { QueryContext } from "./view.ts";

export function listWatchers({ hub, access, budget }: QueryContext): WatcherList {
  const guard = access.guard();
  const isRoot = access.root() === undefined;
  const watchers: WatcherEntry[] = [];
  const isOpen = (id: number): boolean => [...hub.streams].some(({ watchers }) => watchers.has(id));
  const backup = { hasBackup: isOpen(backupWatchId), isBackupBehind: isOpen(laggingBackupWatchId) };

  for (const stream of hub.streams) {
    const address = isRoot ? stream.sink.client?.address : undefined;
    for (const { span, pace } of stream.watchers.values()) {
      if (budget.isSpent) return { watchers, ...backup, isComplete: false };

      const { from, to } = span.interval;
      budget.onStep(from.length);
      if (guard(span.interval) !== undefined) continue;

      watchers.push({ keys: { from, to }, address, isBehind: pace !== Pace.live });
      budget.onItem(from.length + (to?.length ?? 0));
    }
  }
  return { watchers, ...backup, isComplete: true };
}
