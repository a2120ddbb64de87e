// Controls with their labels.
import type { Ref } from "preact";
import type { Parent } from "./parts.tsx";

interface Control<Value> {
  readonly label: string;
  readonly value: Value;
  readonly onInput: (value: Value) => void;
}

interface FieldProps extends Control<string> {
  readonly type?: "password";
  readonly placeholder?: string;
  readonly autocomplete?: string;
  readonly required?: boolean;
  readonly class?: string;
  readonly inputRef?: Ref<HTMLInputElement>;
}

export function Field({
  label,
  onInput,
  class: name = "",
  inputRef = null,
  ...attributes
}: FieldProps) {
  return (
    <label class={`field ${name}`}>
      <span>{label}</span>
      <input
        ref={inputRef}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        {...attributes}
        onInput={(event) => onInput(event.currentTarget.value)}
      />
    </label>
  );
}

export function Check({ label, value, onInput }: Control<boolean>) {
  return (
    <label class="check">
      <input type="checkbox" checked={value} onChange={() => onInput(!value)} />
      {label}
    </label>
  );
}

interface FileButtonProps extends Omit<Control<File>, "value"> {
  readonly value: File | undefined;
}

/** A browser reports no change if the same path is chosen again, so the input is kept empty. */
export function FileButton({ label, value, onInput }: FileButtonProps) {
  function onChange(input: HTMLInputElement): void {
    const file = input.files?.[0];
    input.value = "";
    if (file !== undefined) onInput(file);
  }

  return (
    <label class="file">
      <input
        type="file"
        class="unseen"
        aria-label={label}
        onChange={(event) => onChange(event.currentTarget)}
      />
      <span>Choose a file</span> {value?.name}
    </label>
  );
}

interface ChoiceProps<Value> extends Control<Value> {
  readonly options: readonly Value[];
  readonly textOf?: (option: Value) => string;
}

/** A row of buttons that selects one of a few options. */
export function Choice<Value>({
  label,
  value,
  options,
  onInput,
  textOf = String,
}: ChoiceProps<Value>) {
  return (
    <fieldset class="choice" aria-label={label}>
      {options.map((option) => (
        <button
          key={option}
          type="button"
          aria-pressed={option === value}
          onClick={() => onInput(option)}
        >
          {textOf(option)}
        </button>
      ))}
    </fieldset>
  );
}

/** A drop-down list that selects one of many options. */
export function Select<Value>({
  label,
  value,
  options,
  onInput,
  textOf = String,
}: ChoiceProps<Value>) {
  return (
    <select
      aria-label={label}
      value={options.indexOf(value)}
      onChange={(event) => onInput(options[event.currentTarget.selectedIndex] ?? value)}
    >
      {options.map((option, i) => (
        <option key={option} value={i}>
          {textOf(option)}
        </option>
      ))}
    </select>
  );
}

export function Form(props: Parent & { readonly class: string; readonly onSubmit: () => void }) {
  function onSubmit(event: Event): void {
    event.preventDefault();
    props.onSubmit();
  }

  return (
    <form class={props.class} onSubmit={onSubmit}>
      {props.children}
    </form>
  );
}

interface ButtonProps extends Parent {
  /** Without this, the button submits its form. */
  readonly onPress?: () => void;
  readonly isDisabled?: boolean;
  readonly autofocus?: boolean;
  readonly class?: string | undefined;
}

/**
 * A button that changes something. A double click presses it once, because its meaning may change
 * with the first press. It keeps the focus while it is disabled.
 */
export function Button({ onPress, isDisabled = false, ...attributes }: ButtonProps) {
  function onClick(event: MouseEvent): void {
    if (isDisabled || event.detail > 1) event.preventDefault();
    else onPress?.();
  }

  return (
    <button
      type={onPress ? "button" : "submit"}
      {...attributes}
      aria-disabled={isDisabled}
      onClick={onClick}
    />
  );
}

/**
 * Makes a held Enter key act once, even if it moves the focus. It repeats only in the text area in
 * which it was pressed.
 */
export function ignoreHeldEnter(): void {
  let pressedIn: EventTarget | null = null;

  function onKeyDown(event: KeyboardEvent): void {
    if (event.key !== "Enter") return;
    if (!event.repeat) pressedIn = event.target;

    const isTyping = event.target === pressedIn && pressedIn instanceof HTMLTextAreaElement;
    if (!event.repeat || isTyping) return;
    event.preventDefault();
    event.stopPropagation();
  }
  addEventListener("keydown", onKeyDown, { capture: true });
}
