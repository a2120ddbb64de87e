// The unsaved edit. It is kept outside the editor, which is removed if the user must log in again.
import { signal } from "@preact/signals";
import type { Draft } from "../text/valueText.ts";
import type { Seen } from "./guardedWrite.ts";

interface UnsavedEdit {
  /** The version that the edit started from. */
  readonly initial: Seen;
  readonly draft: Draft;
}

/** It belongs to the key in the page's address, which cannot change until the edit is discarded. */
export const unsavedEdit = signal<UnsavedEdit | undefined>(undefined);

/** Asks first if there is an edit. @returns false if the user wants to keep it. */
export function discardEdit(): boolean {
  if (unsavedEdit.peek() && !confirm("Discard your unsaved changes?")) return false;
  unsavedEdit.value = undefined;
  return true;
}
