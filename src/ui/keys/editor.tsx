// Edits a value. If the key changes meanwhile, the draft stays, and the other change is shown.

import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { emptyBytes } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { Button, Choice, Form } from "../kit/inputs.tsx";
import { Problem } from "../kit/parts.tsx";
import { useAction } from "../kit/tasks.ts";
import { counted } from "../text/numbers.ts";
import { createDraft, type Draft, encodeDraft, indented, isJson } from "../text/valueText.ts";
import { Difference } from "./difference.tsx";
import { putIfUnchanged, type Seen } from "./guardedWrite.ts";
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
  const value = useMemo(() => encodeDraft(draft), [draft]);
  const wasJson = useMemo(() => isJson(original.text), []);
  const [conflict, setConflict] = useState<Seen>();
  const [formerLease, setFormerLease] = useState(initial.pair?.lease ?? 0n);
  const action = useAction();

  const area = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement;
    area.current?.focus();
    return () => {
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);

  function edit(change: Partial<Draft>): void {
    const edited = { ...draft, ...change };
    setDraft(edited);
    unsavedEdit.value = edited.text === original.text ? undefined : { initial, draft: edited };
  }

  async function saveOver(replaced: Seen): Promise<void> {
    const outcome = await putIfUnchanged(client, replaced, { value, formerLease });
    if (outcome === "cancelled") return;
    if (outcome !== "written") {
      setConflict(outcome);
      setFormerLease(outcome.pair?.lease ?? formerLease);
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
    <Form class="stack" onSubmit={() => action.run(() => saveOver(initial))}>
      <Choice
        label="Input format"
        value={draft.isEscaped}
        options={[false, true]}
        textOf={(isEscaped) => (isEscaped ? "Bytes" : "Text")}
        onInput={(isEscaped) => edit({ isEscaped })}
      />
      <textarea
        ref={area}
        aria-label="New value"
        rows={10}
        readOnly={action.isBusy}
        spellcheck={false}
        value={draft.text}
        onInput={(event) => edit({ text: event.currentTarget.value })}
      />
      <p class="muted">
        {draft.isEscaped ? "Stored as bytes: " : "Stored as text: "}
        <code>\xNN</code> is {draft.isEscaped ? "one byte" : "four characters"}. The value has{" "}
        {counted(value.length, "byte")}.
      </p>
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
        <Button class="primary" isDisabled={action.isBusy}>
          Save
        </Button>
        <Button onPress={cancel}>Cancel</Button>
        {conflict && (
          <Button
            class="danger"
            isDisabled={action.isBusy}
            onPress={() => action.run(() => saveOver(conflict))}
          >
            Overwrite
          </Button>
        )}
        {!draft.isEscaped && isJson(draft.text) && (
          <Button
            class="apart"
            isDisabled={action.isBusy}
            onPress={() => edit({ text: indented(draft.text) })}
          >
            Format JSON
          </Button>
        )}
      </div>
    </Form>
  );
}
