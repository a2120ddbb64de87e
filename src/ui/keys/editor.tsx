// Edits a value. If the key changes meanwhile, the draft stays, and the other change is shown.

import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { emptyBytes, equalBytes, toLatin1, utf8Text } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { Button, Choice, Form } from "../kit/inputs.tsx";
import { Problem } from "../kit/parts.tsx";
import { useAction } from "../kit/tasks.ts";
import { shownKey } from "../text/byteText.ts";
import { counted } from "../text/numbers.ts";
import {
  createDraft,
  createEscapedDraft,
  type Draft,
  encodeDraft,
  indented,
  isJson,
} from "../text/valueText.ts";
import { KeyDifference } from "./difference.tsx";
import { type Conflict, isOwnChange, putIfUnchanged, type Seen } from "./guardedWrite.ts";
import { discardEdit, unsavedEdit } from "./unsavedEdit.ts";

interface EditorProps {
  readonly client: Client;
  /** The current version. The editor edits the one with which it has opened. */
  readonly seen: Seen;
  /** The editor stays busy until this resolves. */
  readonly onSaved: () => Promise<void>;
  readonly onClose: () => void;
}

export function Editor({ client, seen, onSaved, onClose }: EditorProps) {
  const [initial] = useState(unsavedEdit.peek()?.initial ?? seen);
  const before = initial.pair?.value ?? emptyBytes;
  const [draft, setDraft] = useState(() => unsavedEdit.peek()?.draft ?? createDraft(before));
  const [isTextRefused, setTextRefused] = useState(false);
  const value = useMemo(() => encodeDraft(draft), [draft]);
  const wasJson = useMemo(() => isJson(utf8Text(before)), []);
  const [conflict, setConflict] = useState<Conflict>();
  const [formerLease, setFormerLease] = useState(initial.pair?.lease ?? 0n);
  /** The version that a failed Save or Overwrite has replaced after all. */
  const ownBase = [initial, conflict].find((base) => base && isOwnChange(base, seen));
  const hasTakenEffect = ownBase !== undefined;
  const action = useAction(shownKey(toLatin1(seen.key)), hasTakenEffect && seen);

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
    setTextRefused(false);
    const isChanged = !equalBytes(encodeDraft(edited), before);
    unsavedEdit.value = isChanged ? { initial, draft: edited } : undefined;
  }

  /** The text changes, so that the value does not. */
  function switchFormat(isEscaped: boolean): void {
    if (isEscaped === draft.isEscaped) return;

    const converted = isEscaped ? createEscapedDraft(value) : createDraft(value);
    if (converted.isEscaped === isEscaped) edit(converted);
    else setTextRefused(true);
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
    await onSaved();
    onClose();
  }

  function cancel(): void {
    if (discardEdit()) onClose();
  }

  return (
    <Form class="stack" onSubmit={() => action.run(() => saveOver(ownBase ?? initial))}>
      <Choice
        label="Input format"
        value={draft.isEscaped}
        options={[false, true]}
        textOf={(isEscaped) => (isEscaped ? "Bytes" : "Text")}
        onInput={switchFormat}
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
      {isTextRefused && (
        <p class="note">
          This value can be edited only as bytes: it has a carriage return, another control
          character or invalid UTF-8.
        </p>
      )}
      {wasJson && !isJson(utf8Text(value)) && (
        <p class="note">The previous value was JSON, but the new value is not valid JSON.</p>
      )}
      {hasTakenEffect && <p class="note">Your earlier Save has taken effect.</p>}
      {conflict && !hasTakenEffect && (
        <>
          <Problem text={`Not saved: ${conflict.reason} while you were editing.`} />
          <KeyDifference label="Conflicting change" before={initial.pair} after={conflict.pair} />
        </>
      )}
      <Problem text={action.problem} />
      <div class="row">
        <Button class="primary" isDisabled={action.isBusy}>
          Save
        </Button>
        <Button onPress={cancel}>Cancel</Button>
        {conflict && !hasTakenEffect && (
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
