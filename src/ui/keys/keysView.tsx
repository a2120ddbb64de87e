// The key space: a tree or the results of a search, beside the key that is open.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { Check, Field, Form } from "../kit/inputs.tsx";
import { Card } from "../kit/parts.tsx";
import { formatHref } from "../kit/route.ts";
import { useLoaded } from "../kit/tasks.ts";
import { gather } from "../live/inspect.ts";
import type { Session, ViewProps } from "../live/session.ts";
import { unescapeBytes } from "../text/byteText.ts";
import { DeleteCard } from "./deleteCard.tsx";
import { KeyPanel } from "./keyPanel.tsx";
import { KeyTree, type ReadFolder } from "./keyTree.ts";
import { ExportCard, ImportCard } from "./transferCards.tsx";
import { TreeList } from "./treeList.tsx";

/** One request lists more keys than fit on a screen. */
const listedAtOnce = 120;

/** The search form, as the user has typed it. */
interface Query {
  readonly text: string;
  readonly separator: string;
  readonly inValues: boolean;
  readonly withDeleted: boolean;
}

export function KeysView({ session, subject }: ViewProps) {
  const [query, setQuery] = useState<Query>({
    text: "",
    separator: "/",
    inValues: false,
    withDeleted: false,
  });
  const change = (part: Partial<Query>): void => setQuery((old) => ({ ...old, ...part }));

  const tree = useMemo(() => new KeyTree(createFolderReader(session, query)), [session, query]);
  useLoaded(
    async (signal) => {
      tree.reveal(subject, unescapeBytes(query.separator));
      if (subject !== "" && query.text === "") await tree.loadUpTo(subject, signal);
    },
    [tree, subject],
  );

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
            <a href={formatHref("keys", "")}>
              {session.mayWrite ? "New, import, export" : "Export"}
            </a>
          )
        }
      >
        <div class="row">
          <Field
            label="Search"
            placeholder="Part of a key"
            value={query.text}
            onInput={(text) => change({ text })}
          />
          <Field
            label="Separator"
            class="short"
            value={query.separator}
            onInput={(separator) => change({ separator })}
          />
        </div>
        <div class="row muted">
          <Check
            label="Search values too"
            value={query.inValues}
            onInput={(inValues) => change({ inValues })}
          />
          <Check
            label="Deleted keys"
            value={query.withDeleted}
            onInput={(withDeleted) => change({ withDeleted })}
          />
        </div>
        <TreeList
          tree={tree}
          isLive={query.text === ""}
          chosenKey={subject}
          emptyText={query.text === "" ? noKeys : "No key matches."}
        />
      </Card>
      <div class="stack" ref={detail}>
        {subject === "" ? (
          <>
            <OpenCard title={session.mayWrite ? "Open or create a key" : "Open a key"} />
            <ExportCard session={session} />
            {session.mayWrite && <ImportCard session={session} />}
            {session.mayWrite && <DeleteCard client={session.client} />}
          </>
        ) : (
          <KeyPanel
            key={subject}
            session={session}
            name={subject}
            isPrefix={query.separator !== "" && subject.endsWith(unescapeBytes(query.separator))}
          />
        )}
      </div>
    </div>
  );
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

/** The results of a search are a tree without folders. They show as soon as there is one. */
function createFolderReader(
  session: Session,
  { inValues, withDeleted, ...query }: Query,
): ReadFolder {
  const text = unescapeBytes(query.text);
  const separator = unescapeBytes(query.separator);

  return ({ prefix, from }, signal) => {
    const list = (from: string) =>
      session.request("List", { prefix, separator, from, withDeleted });
    const search = (from: string) =>
      session.request("Search", { text, inValues, from, withDeleted });
    return text === ""
      ? gather(list, { from, signal, count: listedAtOnce })
      : gather(search, { from, signal, count: 1 });
  };
}
