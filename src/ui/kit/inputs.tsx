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
    <form class={props.class} onSubmit={onSubmit} onKeyDown={ignoreHeldEnter}>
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
 * A button that changes something. A double click or a held key presses it once, because its
 * meaning may change with the first press. It keeps the focus while it is disabled.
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
      onKeyDown={ignoreHeldEnter}
    />
  );
}

function ignoreHeldEnter(event: KeyboardEvent): void {
  const isTyping = event.target instanceof HTMLTextAreaElement;
  if (event.key === "Enter" && event.repeat && !isTyping) event.preventDefault();
}
