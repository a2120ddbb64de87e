// Edits a value. If the key changes meanwhile, the draft stays, and the other change is shown.
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { emptyBytes } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { Form } from "../kit/inputs.tsx";
import { Problem } from "../kit/parts.tsx";
import { useAction } from "../kit/tasks.ts";
import { createDraft, encodeDraft, indented, isJson } from "../text/valueText.ts";
import { Difference } from "./difference.tsx";
import { type Seen, writeIfUnchanged } from "./guardedWrite.ts";
import { discardEdit, unsavedEdit } from "./unsavedEdit.ts";

interface EditorProps {
  readonly client: Client;
  /** The version to edit. Changes of this property after the editor has opened are ignored. */
  readonly seen: Seen;
  readonly onDone: () => void;
}

export function Editor({ client, seen, onDone }: EditorProps) {
  const [initial] = useState(unsavedEdit.peek()?.initial ?? seen);
  const before = initial.pair?.value ?? emptyBytes;
  const original = useMemo(() => createDraft(before), []);
  const [draft, setDraft] = useState(unsavedEdit.peek()?.draft ?? original);
  const wasJson = useMemo(() => isJson(original.text), []);
  const [conflict, setConflict] = useState<Seen>();
  const action = useAction();

  const area = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement;
    area.current?.focus();
    return () => {
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);

  function edit(text: string): void {
    const edited = { ...draft, text };
    setDraft(edited);
    unsavedEdit.value = text === original.text ? undefined : { initial, draft: edited };
  }

  async function save(): Promise<void> {
    const other = await writeIfUnchanged(client, conflict ?? initial, encodeDraft(draft));
    if (other !== undefined) {
      setConflict(other);
      return;
    }

    // During a slow write, the user may have started to edit another key.
    if (unsavedEdit.peek()?.initial === initial) unsavedEdit.value = undefined;
    onDone();
  }

  function cancel(): void {
    if (discardEdit()) onDone();
  }

  return (
    <Form class="stack" onSubmit={() => action.run(save)}>
      <textarea
        ref={area}
        aria-label="New value"
        rows={10}
        readOnly={action.isBusy}
        spellcheck={false}
        value={draft.text}
        onInput={(event) => edit(event.currentTarget.value)}
      />
      {draft.isEscaped && (
        <p class="muted">
          This value contains binary data: <code>\xNN</code> stands for one byte.
        </p>
      )}
      {wasJson && !isJson(draft.text) && (
        <p class="note">The previous value was JSON, but the new value is not valid JSON.</p>
      )}
      {conflict && (
        <>
          <Problem
            text={`Not saved: another client ${conflict.pair ? "changed" : "deleted"} the key while you were editing.`}
          />
          <Difference
            label="Conflicting change"
            before={before}
            after={conflict.pair?.value ?? emptyBytes}
          />
        </>
      )}
      <Problem text={action.problem} />
      <div class="row">
        <button type="submit" class="primary" disabled={action.isBusy}>
          {conflict ? "Overwrite" : "Save"}
        </button>
        <button type="button" onClick={cancel}>
          Cancel
        </button>
        {!draft.isEscaped && isJson(draft.text) && (
          <button
            type="button"
            class="apart"
            disabled={action.isBusy}
            onClick={() => edit(indented(draft.text))}
          >
            Format JSON
          </button>
        )}
      </div>
    </Form>
  );
}
