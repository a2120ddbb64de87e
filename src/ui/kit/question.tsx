// The question that precedes every destructive action. Repeating the input that opened it cannot
// confirm it: the focus is on Cancel, and the dialog opens away from the pointer.
import { signal } from "@preact/signals";
import type { ComponentChild } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Button } from "./inputs.tsx";

interface Question<Verb extends string> {
  readonly text: ComponentChild;
  /** The verbs on the buttons that confirm. */
  readonly verbs: readonly Verb[];
}

interface OpenQuestion extends Question<string> {
  readonly resolve: (verb: string | undefined) => void;
}

const open = signal<OpenQuestion | undefined>(undefined);

/** @returns whether the user has confirmed. */
export async function ask(question: { text: ComponentChild; verb: string }): Promise<boolean> {
  return (await askWhich({ text: question.text, verbs: [question.verb] })) !== undefined;
}

/** @returns undefined if the user has cancelled. A later question cancels an open one. */
export function askWhich<Verb extends string>(question: Question<Verb>): Promise<Verb | undefined> {
  cancel();
  return new Promise((resolve) => {
    open.value = { ...question, resolve: (verb) => resolve(verb as Verb | undefined) };
  });
}

function answer(verb: string | undefined): void {
  open.peek()?.resolve(verb);
  open.value = undefined;
}

const cancel = (): void => answer(undefined);

/** Shows the open question. Removing this component cancels it. */
export function QuestionDialog() {
  const question = open.value;
  const dialog = useRef<HTMLDialogElement>(null);
  const pointerY = useRef(0);

  useLayoutEffect(() => {
    const onPointerDown = ({ clientY }: PointerEvent): void => {
      pointerY.current = clientY;
    };
    addEventListener("pointerdown", onPointerDown);
    return () => {
      removeEventListener("pointerdown", onPointerDown);
      cancel();
    };
  }, []);

  useLayoutEffect(() => {
    // Closing returns the focus to the element that had it before.
    dialog.current?.close();
    if (question === undefined) return;

    dialog.current?.classList.toggle("upper", pointerY.current > innerHeight / 2);
    dialog.current?.showModal();
  }, [question]);

  return (
    <dialog ref={dialog} aria-labelledby="question" onCancel={cancel}>
      {question && (
        <div class="card">
          <p id="question">{question.text}</p>
          <div class="row">
            <Button autofocus onPress={cancel}>
              Cancel
            </Button>
            {question.verbs.map((verb) => (
              <Button key={verb} class="danger apart" onPress={() => answer(verb)}>
                Yes, {verb}
              </Button>
            ))}
          </div>
        </div>
      )}
    </dialog>
  );
}
