// Controls with their labels.
import { useState } from "preact/hooks";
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
}

export function Field({ label, onInput, class: name = "", ...attributes }: FieldProps) {
  return (
    <label class={`field ${name}`}>
      <span>{label}</span>
      <input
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
    <form class={props.class} onSubmit={onSubmit}>
      {props.children}
    </form>
  );
}

/** A button for a destructive action: the first press asks, and the second one acts. */
export function Confirm({
  label,
  onConfirm,
}: {
  readonly label: string;
  readonly onConfirm: () => void;
}) {
  const [isAsking, setAsking] = useState(false);

  function onClick(): void {
    if (isAsking) onConfirm();
    setAsking(!isAsking);
  }

  return (
    <button type="button" class="danger" onClick={onClick} onBlur={() => setAsking(false)}>
      {isAsking ? `Really ${label.toLowerCase()}?` : label}
    </button>
  );
}
