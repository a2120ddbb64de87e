// The question that precedes every destructive action. Repeating the input that opened it cannot
// confirm it: the focus is on Cancel, and the dialog opens away from the pointer.
import { signal } from "@preact/signals";
import type { ComponentChild } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Button } from "./inputs.tsx";

interface Question {
  readonly text: ComponentChild;
  /** The verb on the button that confirms. */
  readonly verb: string;
}

interface OpenQuestion extends Question {
  readonly resolve: (isConfirmed: boolean) => void;
}

const open = signal<OpenQuestion | undefined>(undefined);

/** @returns whether the user has confirmed. A later question cancels an open one. */
export function ask(question: Question): Promise<boolean> {
  answer(false);
  return new Promise((resolve) => {
    open.value = { ...question, resolve };
  });
}

function answer(isConfirmed: boolean): void {
  open.peek()?.resolve(isConfirmed);
  open.value = undefined;
}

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
      answer(false);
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
    <dialog ref={dialog} aria-labelledby="question" onCancel={() => answer(false)}>
      {question && (
        <div class="card">
          <p id="question">{question.text}</p>
          <div class="row">
            <Button autofocus onPress={() => answer(false)}>
              Cancel
            </Button>
            <Button class="danger apart" onPress={() => answer(true)}>
              Yes, {question.verb}
            </Button>
          </div>
        </div>
      )}
    </dialog>
  );
}
