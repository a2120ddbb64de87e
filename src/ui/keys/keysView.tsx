// The key space: a tree or the results of a search, beside the key that is open.
import { useEffect, useRef, useState } from "preact/hooks";
import { Check, Field, Form } from "../kit/inputs.tsx";
import { Card } from "../kit/parts.tsx";
import { formatHref, useOption } from "../kit/route.ts";
import type { ViewProps } from "../live/session.ts";
import { unescapeBytes } from "../text/byteText.ts";
import { DeleteCard } from "./deleteCard.tsx";
import { KeyPanel } from "./keyPanel.tsx";
import type { Query } from "./keySource.ts";
import { ExportCard, ImportCard } from "./transferCards.tsx";
import { TreeList } from "./treeList.tsx";

export function KeysView({ session, subject }: ViewProps) {
  const [text, setText] = useOption("search", "");
  const [separator, setSeparator] = useOption("separator", "/");
  const [inValues, setInValues] = useFlag("values");
  const [withDeleted, setWithDeleted] = useFlag("deleted");
  const query: Query = { text, separator, inValues, withDeleted };
  const mayWrite = !session.writable.isEmpty;

  // On a phone the key lies below the tree.
  const detail = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (subject !== "") detail.current?.firstElementChild?.scrollIntoView({ block: "nearest" });
  }, [subject]);

  const noKeys = session.isRoot.value
    ? "There are no keys yet."
    : "No keys are visible to this user.";

  return (
    <div class="keys">
      <Card
        title="Keys"
        aside={
          subject && (
            <a href={formatHref("keys", "")}>{mayWrite ? "New, import, export" : "Export"}</a>
          )
        }
      >
        <div class="row">
          <Field label="Search" placeholder="Part of a key" value={text} onInput={setText} />
          <Field label="Separator" class="short" value={separator} onInput={setSeparator} />
        </div>
        <div class="row muted">
          <Check label="Search values too" value={inValues} onInput={setInValues} />
          <Check label="Deleted keys" value={withDeleted} onInput={setWithDeleted} />
        </div>
        <TreeList
          key={JSON.stringify(query)}
          session={session}
          query={query}
          chosenKey={subject}
          emptyText={text === "" ? noKeys : "No key matches."}
        />
      </Card>
      <div class="stack" ref={detail}>
        {subject === "" ? (
          <>
            <OpenCard title={mayWrite ? "Open or create a key" : "Open a key"} />
            <ExportCard session={session} />
            {mayWrite && <ImportCard session={session} />}
            {mayWrite && <DeleteCard session={session} />}
          </>
        ) : (
          <KeyPanel
            key={subject}
            session={session}
            name={subject}
            isPrefix={separator !== "" && subject.endsWith(unescapeBytes(separator))}
          />
        )}
      </div>
    </div>
  );
}

function useFlag(name: string): [boolean, (value: boolean) => void] {
  const [text, setText] = useOption(name, "false");
  return [text === "true", (value) => setText(`${value}`)];
}

function OpenCard({ title }: { readonly title: string }) {
  const [name, setName] = useState("");
  return (
    <Card title={title}>
      <Form class="row" onSubmit={() => location.assign(formatHref("keys", unescapeBytes(name)))}>
        <Field label="Key" value={name} onInput={setName} required />
        <button type="submit">Open</button>
      </Form>
    </Card>
  );
}
