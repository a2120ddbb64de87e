// Export of a prefix to a file, and import of such a file.

import { useState } from "preact/hooks";

import { bytesAsText } from "../../admin/import/textFile.ts";
import {
  type CountedKeyFile,
  checkAccepted,
  parseKeyFile,
  type ReadOptions,
  summarizeImport,
} from "../../admin/import/validation.ts";
import { errorMessage } from "../../base/builtins.ts";
import { fromLatin1 } from "../../base/bytes.ts";
import {
  exportLines,
  type ImportCounts,
  importPairs,
  leasedWarning,
} from "../../client/kv/transfer.ts";
import { Button, Check, Field, FileButton, Form } from "../kit/inputs.tsx";
import { Card, Problem } from "../kit/parts.tsx";
import { ask } from "../kit/question.tsx";
import { useUnloadWarning } from "../kit/route.ts";
import { type Report, useAction, useLoaded } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";
import { unescapeBytes } from "../text/byteText.ts";
import { counted, numberText } from "../text/numbers.ts";

/** A file is held in the browser's memory. */
const fileMiBMax = 500;
const tooLarge = `Imports and exports are limited to ${fileMiBMax} MiB. Use a longer prefix or a snapshot.`;
/** Time for the browser to begin a download. */
const downloadMsMax = 60_000;

export function ExportCard({ session }: { readonly session: Session }) {
  const [prefix, setPrefix] = useState("");
  const action = useAction("Export", prefix);

  async function run(report: Report): Promise<void> {
    const lines: string[] = [];
    let chars = 0;
    for await (const { line } of exportLines(session.client, fromLatin1(unescapeBytes(prefix)))) {
      chars += line.length;
      if (chars > fileMiBMax << 20) throw new RangeError(tooLarge);
      lines.push(line);
      if (lines.length % 10_000 === 0) report(`Read ${counted(lines.length, "key")}…`);
    }

    download(new File(lines, "keys.jsonl"));
    report(`Exported ${counted(lines.length, "key")}.`);
  }

  return (
    <Card title="Export" aside={<span role="status">{action.status}</span>}>
      <Form class="row" onSubmit={() => action.run(run)}>
        <Field label="Prefix" placeholder="All keys" value={prefix} onInput={setPrefix} />
        <Button isDisabled={action.isBusy}>Export</Button>
      </Form>
      <Problem text={action.problem} />
    </Card>
  );
}

export function ImportCard({ session: { client } }: { readonly session: Session }) {
  const [file, setFile] = useState<File>();
  const [overwrites, setOverwrites] = useState(false);
  const [skipLeased, setSkipLeased] = useState(true);
  const action = useAction("Import", file);
  useUnloadWarning(() => action.isBusy);

  const { value: summary, problem } = useLoaded(async () => file && summarize(file), [file]);
  const { leased = 0, warnings = [] } = summary ?? {};
  const countImported = ({ count, leased }: Summary): number =>
    skipLeased ? count - leased : count;
  const count = summary ? countImported(summary) : 0;

  async function run(report: Report): Promise<void> {
    if (file === undefined) return;

    // The file is read again, since it may have changed, and since the options affect the checks.
    const parsed = await readKeys(file, { overwrites, skipLeased, keepLeased: !skipLeased });
    const total = countImported(parsed);
    const text = `Import ${counted(total, "key")}? Existing keys with the same names lose their values and their leases.`;
    if (overwrites && !(await ask({ text, verb: "overwrite" }))) return;

    report(describeProgress({ written: 0, kept: 0 }, parsed));
    if (parsed.largest !== undefined) await checkAccepted(client, parsed.largest, { overwrites });
    for await (const counts of importPairs(client, parsed.pairs, { overwrites })) {
      report(describeProgress(counts, parsed));
    }
  }

  return (
    <Card title="Import" aside={<span role="status">{action.status}</span>}>
      <Form class="row" onSubmit={() => action.run(run)}>
        <FileButton label="File to import" value={file} onInput={setFile} />
        <Check label="Overwrite existing keys" value={overwrites} onInput={setOverwrites} />
        {leased > 0 && (
          <Check label="Skip keys with a lease" value={skipLeased} onInput={setSkipLeased} />
        )}
        <Button class="apart" isDisabled={action.isBusy || count === 0}>
          Import {count > 0 && counted(count, "key")}
        </Button>
      </Form>
      {warnings.map((warning) => (
        <p key={warning} class="note">
          Warning: {warning}
        </p>
      ))}
      <Problem text={leased > 0 && !skipLeased ? leasedWarning(leased) : undefined} />
      <Problem text={problem ?? action.problem} />
    </Card>
  );
}

function describeProgress(counts: ImportCounts, file: CountedKeyFile): string {
  const done = summarizeImport(counts, file, numberText);
  const remaining = file.count - file.leftOut - counts.written - counts.kept;
  return remaining > 0 ? `${done}, ${numberText(remaining)} remaining.` : `${done}.`;
}

type Summary = Pick<CountedKeyFile, "count" | "leased" | "warnings">;

/** The summary keeps no contents of the file in memory. */
async function summarize(file: File): Promise<Summary> {
  const { count, leased, warnings } = await readKeys(file, { keepLeased: true });
  return { count, leased, warnings };
}

async function readKeys(file: File, options: ReadOptions): Promise<CountedKeyFile> {
  if (file.size > fileMiBMax << 20) throw new RangeError(tooLarge);
  const buffer = await file.arrayBuffer().catch((cause: unknown) => {
    throw new Error(`Cannot read ${file.name}. If it has changed, choose it again.`, { cause });
  });

  try {
    return parseKeyFile(bytesAsText(new Uint8Array(buffer)), file.name, options);
  } catch (cause) {
    const reason = errorMessage(cause);
    const hint = reason.includes("--format") ? ". Only quorlet import has this flag." : "";
    throw new Error(`Cannot import ${file.name}: ${reason}${hint}`, { cause });
  }
}

function download(file: File): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(file);
  link.download = file.name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), downloadMsMax);
}
