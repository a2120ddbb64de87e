// The stored bytes below a prefix. Counting reads every row, so it is repeated only on request.

import { useState } from "preact/hooks";
import { sizeText } from "../../base/text/sizeText.ts";
import { requestUsage } from "../../client/kv/usage.ts";
import {
  type KeyUsage,
  storedBytes,
  type UsageCounts,
  type UsageReport,
  unlistedUsage,
} from "../../protocol/usage/report.ts";
import { Field } from "../kit/inputs.tsx";
import { Card, Empty, KeyLink, type Parent, Problem } from "../kit/parts.tsx";
import { formatHref, useOption } from "../kit/route.ts";
import { useLoaded } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";
import { shownKey, unescapeBytes } from "../text/byteText.ts";
import { counted, numberText } from "../text/numbers.ts";
import { FigureRow, Figures } from "./figures.tsx";
import { Quotas } from "./quotas.tsx";

const prefixesListed = 100;
const keysListed = 5;

/** @param prefix a latin1 string. */
export function StoredBytes({
  session,
  prefix,
}: {
  readonly session: Session;
  readonly prefix: string;
}) {
  const [separatorText, setSeparatorText] = useOption("separator", "/");
  const [refreshes, setRefreshes] = useState(0);
  const separator = unescapeBytes(separatorText);

  async function count(signal: AbortSignal): Promise<UsageReport> {
    const request = { prefix, separator, depth: 1, limit: prefixesListed, serializable: true };
    const report = await requestUsage(session.links, request, { signal });
    if (report !== undefined) return report;
    throw new Error("This member's release cannot count its keys. Use quorlet du instead.");
  }

  const { value: report, problem } = useLoaded(count, [session, prefix, separator, refreshes]);
  const aside = (
    <>
      {report && `at revision ${numberText(report.revision)}`}
      <button type="button" onClick={() => setRefreshes(refreshes + 1)}>
        Refresh
      </button>
    </>
  );

  return (
    <>
      <Card title="Storage by prefix" class="whole" aside={aside}>
        <div class="row">
          <Parents prefix={prefix} separator={separator} />
          <Field
            label="Separator"
            class="short apart"
            value={separatorText}
            onInput={setSeparatorText}
          />
        </div>
        <Problem text={problem} />
        {!report && !problem && <Empty>Counting…</Empty>}
        {report && <Prefixes report={report} />}
        {report && (
          <p class="row muted">
            <span class="status good">Live: current keys and values.</span>
            <span class="status warn">History: what a compaction would remove.</span>
            {report.isPartial && "Only the keys that this user may read are counted."}
          </p>
        )}
      </Card>
      {report?.quotas && <Quotas quotas={report.quotas} />}
      {report && (
        <Keys title="Largest keys" keys={report.largestKeys} emptyText="There are no keys." />
      )}
      {report && (
        <Keys
          title="Most rewritten keys"
          keys={report.mostRewrittenKeys}
          emptyText="No key was rewritten."
        />
      )}
    </>
  );
}

/** Links to the levels above a prefix. */
function Parents({ prefix, separator }: { readonly prefix: string; readonly separator: string }) {
  const names = separator === "" ? [prefix] : prefix.split(separator);
  const levels = names
    .map((name, at) => (at < names.length - 1 ? name + separator : name))
    .filter((name) => name !== "");

  return (
    <p class="parents">
      <a href={formatHref("usage", "")}>All keys</a>
      {levels.map((name, at) => (
        <a key={at} class="code" href={formatHref("usage", levels.slice(0, at + 1).join(""))}>
          {shownKey(name)}
        </a>
      ))}
    </p>
  );
}

function Prefixes({ report }: { readonly report: UsageReport }) {
  const { prefixes, total, omittedPrefixes } = report;
  const rest = unlistedUsage(report);
  const rows = prefixes.map((prefix) => (
    <PrefixRow key={prefix.name} counts={prefix} total={total}>
      <KeyLink name={prefix.name} />
      <a href={formatHref("usage", prefix.name)} aria-label={`Break down ${shownKey(prefix.name)}`}>
        Break down
      </a>
    </PrefixRow>
  ));

  if (rest.revisions > 0 && rows.length > 0) {
    rows.push(
      <PrefixRow counts={rest} total={total}>
        Other keys{omittedPrefixes > 0 && `, with ${countSmaller(omittedPrefixes)}`}
      </PrefixRow>,
    );
  }
  if (total.revisions > 0) {
    rows.push(
      <PrefixRow counts={total} total={total}>
        <b>Total</b>
      </PrefixRow>,
    );
  }

  return (
    <Figures
      label="Table of prefixes"
      columns={["Prefix", "Keys", "Live", "History", "Revisions"]}
      emptyText="There are no keys."
    >
      {rows}
    </Figures>
  );
}

const countSmaller = (prefixes: number): string =>
  counted(prefixes, "smaller prefix", "smaller prefixes");

function PrefixRow({ counts, total, children }: Parent & Record<"counts" | "total", UsageCounts>) {
  const { keys, liveBytes, historyBytes, revisions } = counts;
  const barStyle = (bytes: number) => ({ width: `${(100 * bytes) / storedBytes(total)}%` });

  return (
    <FigureRow
      figures={[
        numberText(keys),
        sizeText(liveBytes),
        sizeText(historyBytes),
        numberText(revisions),
      ]}
    >
      <div class="row">{children}</div>
      <div class="share" aria-hidden="true">
        <i class="good" style={barStyle(liveBytes)} />
        <i class="warn" style={barStyle(historyBytes)} />
      </div>
    </FigureRow>
  );
}

function Keys(props: {
  readonly title: string;
  readonly keys: readonly KeyUsage[];
  readonly emptyText: string;
}) {
  const { title, keys, emptyText } = props;
  return (
    <Card title={title}>
      <Figures
        label={`Table of ${title.toLowerCase()}`}
        columns={["Key", "Live", "History", "Revisions"]}
        emptyText={emptyText}
      >
        {keys.slice(0, keysListed).map(({ name, isTruncated, version, ...counts }, at) => (
          <FigureRow
            key={at}
            figures={[
              version === 0 ? "deleted" : sizeText(counts.liveBytes),
              sizeText(counts.historyBytes),
              numberText(counts.revisions),
            ]}
          >
            {isTruncated ? <code>{shownKey(name)}</code> : <KeyLink name={name} />}
          </FigureRow>
        ))}
      </Figures>
    </Card>
  );
}
