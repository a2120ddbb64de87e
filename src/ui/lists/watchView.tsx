// The live changes of a prefix, and the other watchers.

import { useEffect, useState } from "preact/hooks";
import { fromLatin1, toLatin1 } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import type { WatchEvent } from "../../client/watch/watchEvent.ts";
import { Field, Form } from "../kit/inputs.tsx";
import { Card, Empty, KeyLink, Problem, Scroller, Table } from "../kit/parts.tsx";
import { useLoaded } from "../kit/tasks.ts";
import type { ViewProps } from "../live/session.ts";
import { escapeBytes, shownValue, unescapeBytes } from "../text/byteText.ts";
import { counted, numberText } from "../text/numbers.ts";
import { Watchers } from "./watchers.tsx";

const shownMax = 50;
/** Events are drawn together at this interval, however many arrive. */
const drawMs = 250;

interface Feed {
  /** The latest events, newest first. */
  readonly events: readonly WatchEvent[];
  readonly count: number;
}

export function WatchView({ session, subject }: ViewProps) {
  const [text, setText] = useState(escapeBytes(subject));
  const [prefix, setPrefix] = useState(subject || undefined);
  useEffect(() => {
    if (subject === "") return;
    setText(escapeBytes(subject));
    setPrefix(subject);
  }, [subject]);

  const [feed, setFeed] = useState<Feed>();
  const { problem } = useLoaded(
    async (signal) => {
      if (prefix !== undefined) await follow(session.client, { prefix, signal }, setFeed);
    },
    [session, prefix],
  );
  const isWatching = prefix === unescapeBytes(text);

  return (
    <>
      <Card title="Changes" class="changes" aside={feed && summarizeFeed(feed)}>
        <Form class="row" onSubmit={() => setPrefix(isWatching ? undefined : unescapeBytes(text))}>
          <Field label="Prefix" placeholder="All keys" value={text} onInput={setText} />
          <button type="submit" class="primary">
            {isWatching ? "Stop" : "Watch"}
          </button>
        </Form>
        <Problem text={problem} />
        {feed?.count === 0 && prefix !== undefined && !problem && (
          <Empty>Waiting for a change…</Empty>
        )}
        {feed !== undefined && feed.count > 0 && <EventTable events={feed.events} />}
      </Card>
      <Watchers session={session} />
    </>
  );
}

function summarizeFeed({ count }: Feed): string {
  const total = counted(count, "event");
  return count > shownMax ? `${total}, the last ${shownMax} below` : total;
}

function EventTable({ events }: Pick<Feed, "events">) {
  return (
    <Scroller label="List of changes">
      <Table columns={["Revision", "Key", "Value"]}>
        {events.map(({ kind, pair }, i) => (
          <tr key={i}>
            <td>{numberText(pair.modRevision)}</td>
            <td>
              <KeyLink name={toLatin1(pair.key)} />
            </td>
            <td>
              {kind === "put" ? (
                <code>{shownValue(pair.value)}</code>
              ) : (
                <span class="tag bad">deleted</span>
              )}
            </td>
          </tr>
        ))}
      </Table>
    </Scroller>
  );
}

async function follow(
  client: Client,
  { prefix, signal }: { readonly prefix: string; readonly signal: AbortSignal },
  draw: (feed: Feed) => void,
): Promise<void> {
  const watch = client.watch({ prefix: fromLatin1(prefix) }, { signal });
  await watch.ready();

  let feed: Feed = { events: [], count: 0 };
  draw(feed);
  const timer = setInterval(() => draw(feed), drawMs);
  try {
    for await (const { events } of watch.batches()) {
      const newest = [...events.slice(-shownMax).reverse(), ...feed.events];
      feed = { events: newest.slice(0, shownMax), count: feed.count + events.length };
    }
  } finally {
    clearInterval(timer);
  }
}
