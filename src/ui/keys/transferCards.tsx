// Export of a prefix to a file, and import of such a file.

import { useState } from "preact/hooks";

import { fromLatin1 } from "../../base/bytes.ts";
import {
  exportLines,
  importPairs,
  leasedWarning,
  withoutLeased,
} from "../../client/kv/transfer.ts";
import { Button, Check, Field, Form } from "../kit/inputs.tsx";
import { Card, Problem } from "../kit/parts.tsx";
import { ask } from "../kit/question.tsx";
import { useUnloadWarning } from "../kit/route.ts";
import { useAction, useLoaded } from "../kit/tasks.ts";
import type { Session } from "../live/session.ts";
import { unescapeBytes } from "../text/byteText.ts";
import { counted, numberText } from "../text/numbers.ts";
import { type ParsedLines, parseLines } from "./transfer.ts";

/** A file is held in the browser's memory. */
const fileMiBMax = 500;
const tooLarge = `Imports and exports are limited to ${fileMiBMax} MiB. Use a longer prefix or a snapshot.`;
/** Time for the browser to begin a download. */
const downloadMsMax = 60_000;

export function ExportCard({ session }: { readonly session: Session }) {
  const [prefix, setPrefix] = useState("");
  const [notice, setNotice] = useState("");
  const action = useAction();

  async function run(): Promise<void> {
    setNotice("");
    const lines: string[] = [];
    let chars = 0;
    for await (const { line } of exportLines(session.client, fromLatin1(unescapeBytes(prefix)))) {
      chars += line.length;
      if (chars > fileMiBMax << 20) throw new RangeError(tooLarge);
      lines.push(line);
      if (lines.length % 10_000 === 0) setNotice(`Read ${counted(lines.length, "key")}…`);
    }

    download(new File(lines, "keys.jsonl"));
    setNotice(`Exported ${counted(lines.length, "key")}.`);
  }

  return (
    <Card title="Export" aside={<span role="status">{notice}</span>}>
      <Form class="row" onSubmit={() => action.run(run)}>
        <Field label="Prefix" placeholder="All keys" value={prefix} onInput={setPrefix} />
        <Button isDisabled={action.isBusy}>Export</Button>
      </Form>
      <Problem text={action.problem} />
    </Card>
  );
}

export function ImportCard({ session }: { readonly session: Session }) {
  const [file, setFile] = useState<File>();
  const [overwrites, setOverwrites] = useState(false);
  const [skipsLeased, setSkipsLeased] = useState(true);
  const [notice, setNotice] = useState("");
  const action = useAction();
  useUnloadWarning(() => action.isBusy);

  const { value: parsed, problem } = useLoaded(async () => file && pairsIn(file), [file]);
  const { pairs: all = [], count: total = 0, leased = 0 } = parsed ?? {};
  const count = skipsLeased ? total - leased : total;

  async function run(): Promise<void> {
    const text = `Import ${counted(count, "key")}? Existing keys with the same names lose their values and their leases.`;
    if (overwrites && !(await ask({ text, verb: "overwrite" }))) return;

    const pairs = skipsLeased ? withoutLeased(all) : all;
    for await (const { written, kept } of importPairs(session.client, pairs, { overwrites })) {
      setNotice(`${numberText(written)} written, ${numberText(kept)} skipped.`);
    }
  }

  return (
    <Card title="Import" aside={<span role="status">{notice}</span>}>
      <Form class="row" onSubmit={() => action.run(run)}>
        <input
          type="file"
          aria-label="File to import"
          onChange={(event) => setFile(event.currentTarget.files?.[0])}
        />
        <Check label="Overwrite existing keys" value={overwrites} onInput={setOverwrites} />
        {leased > 0 && (
          <Check label="Skip keys with a lease" value={skipsLeased} onInput={setSkipsLeased} />
        )}
        <Button class="apart" isDisabled={action.isBusy || count === 0}>
          Import {count > 0 && counted(count, "key")}
        </Button>
      </Form>
      <Problem text={leased > 0 && !skipsLeased ? leasedWarning(leased) : undefined} />
      <Problem text={problem ?? action.problem} />
    </Card>
  );
}

async function pairsIn(file: File): Promise<ParsedLines> {
  if (file.size > fileMiBMax << 20) throw new RangeError(tooLarge);
  return parseLines(new Uint8Array(await file.arrayBuffer()));
}

function download(file: File): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(file);
  link.download = file.name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), downloadMsMax);
}
