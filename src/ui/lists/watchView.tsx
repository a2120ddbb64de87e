// The live changes of a prefix, and the other watchers.

import { signal } from "@preact/signals";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { Button, Field, Form } from "../kit/inputs.tsx";
import { Card, Empty, Problem } from "../kit/parts.tsx";
import { formatHref, recallDetail, useDetail, useOption } from "../kit/route.ts";
import { useLoaded } from "../kit/tasks.ts";
import type { Session, ViewProps } from "../live/session.ts";
import { escapeBytes, unescapeBytes } from "../text/byteText.ts";
import { counted, numberText } from "../text/numbers.ts";
import { type Feed, type FeedPosition, followChanges, shownMax } from "./changeFeed.ts";
import { ChangeTable } from "./changeTable.tsx";
import { Watchers } from "./watchers.tsx";

/** The events that a history entry has shown. Revisions mean nothing in another history. */
interface Bookmark {
  readonly historyId: string | undefined;
  readonly start: FeedPosition;
  readonly lastRevision: number;
}

export function WatchView({ session, subject }: ViewProps) {
  const [text, setText] = useState(escapeBytes(subject));
  useLayoutEffect(() => setText(escapeBytes(subject)), [subject]);

  // Opening the view does not watch all keys.
  const [state, setState] = useOption("state", subject === "" ? "stopped" : "running");
  const { feed, problem, restart } = useFeed(session, subject, state === "running");
  const isRunning = state === "running" && problem === undefined;
  const prefix = unescapeBytes(text);

  function onSubmit(): void {
    if (prefix !== subject) {
      location.assign(formatHref("watch", prefix, prefix === "" ? { state: "running" } : {}));
    } else if (isRunning) {
      setState("stopped");
    } else {
      setState("running");
      restart();
    }
  }

  return (
    <>
      <Card title="Changes" class="changes" aside={feed && summarizeFeed(feed)}>
        <Form class="row" onSubmit={onSubmit}>
          <Field label="Prefix" placeholder="All keys" value={text} onInput={setText} />
          <Button class="primary">{isRunning && prefix === subject ? "Stop" : "Watch"}</Button>
        </Form>
        <Problem text={problem && `The watch is not running: ${problem}`} />
        {feed?.compactedAt && (
          <p class="note">
            Changes before revision {numberText(feed.compactedAt)} are no longer available, because
            the history was compacted.
          </p>
        )}
        {isRunning && feed?.events.length === 0 && <Empty>Waiting for a change…</Empty>}
        {feed !== undefined && feed.events.length > 0 && <ChangeTable events={feed.events} />}
      </Card>
      <Watchers session={session} />
    </>
  );
}

/** The feed of one prefix. It remains when the watch stops, and `restart` begins an empty one. */
function useFeed(session: Session, prefix: string, isRunning: boolean) {
  const historyId = session.historyId.value;
  const [restarts, setRestarts] = useState(0);
  const shown = useMemo(() => signal<Feed | undefined>(undefined), [prefix, restarts]);

  async function follow(signal: AbortSignal): Promise<void> {
    const kept = restarts === 0 ? recallDetail<Bookmark>("feed") : undefined;
    const bookmark = kept?.historyId === historyId ? kept : undefined;
    const until = isRunning ? Number.POSITIVE_INFINITY : bookmark?.lastRevision;
    if (until === undefined || (!isRunning && shown.value !== undefined)) return;

    const request = { prefix, start: bookmark?.start, until, signal };
    await followChanges(session.client, request, (feed) => {
      if (!signal.aborted) shown.value = feed;
    });
  }

  const { problem } = useLoaded(follow, [shown, isRunning]);
  const feed = shown.value;
  const lastRevision = feed?.events[0]?.revision ?? 0;
  useDetail("feed", feed && ({ historyId, start: feed.start, lastRevision } satisfies Bookmark));
  return { feed, problem, restart: () => setRestarts(restarts + 1) };
}

function summarizeFeed({ count }: Feed): string {
  const total = counted(count, "event");
  return count > shownMax ? `${total}, the last ${shownMax} below` : total;
}
