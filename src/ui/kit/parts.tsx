// The components that all views share.

import type { ComponentChildren } from "preact";
import { shownKey } from "../text/byteText.ts";
import { numberText } from "../text/numbers.ts";
import { formatHref } from "./route.ts";

export interface Parent {
  readonly children: ComponentChildren;
}

interface CardProps extends Parent {
  readonly title: string;
  /** The content that is shown beside the title. */
  readonly aside?: ComponentChildren;
  readonly class?: string;
}

export function Card({ title, aside, children, class: name = "" }: CardProps) {
  return (
    <section class={`card ${name}`} aria-label={title}>
      <header>
        <h2>{title}</h2>
        {aside && <div class="row muted">{aside}</div>}
      </header>
      {children}
    </section>
  );
}

export function Empty({ children }: Parent) {
  return <p class="empty">{children}</p>;
}

/** The last item of a list that does not show all of its items. */
export function Omitted({ count }: { readonly count: number }) {
  return count > 0 ? <li class="muted">and {numberText(count)} more</li> : null;
}

export function Problem({ text }: { readonly text: string | undefined }) {
  return text ? (
    <p role="alert" class="problem">
      {text}
    </p>
  ) : null;
}

/** A box that scrolls, by keyboard too. */
export function Scroller({ label, children }: Parent & { readonly label: string }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: only what has the focus scrolls by keyboard.
    <section class="scroller" aria-label={label} tabIndex={0}>
      {children}
    </section>
  );
}

export function Table({ columns, children }: Parent & { readonly columns: readonly string[] }) {
  return (
    <table>
      <thead>
        <tr>
          {columns.map((name) => (
            <th key={name} scope="col">
              {name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  );
}

/** @param name the key as a latin1 string. */
export function KeyLink({ name }: { readonly name: string }) {
  return (
    <a class="code" href={formatHref("keys", name)}>
      {shownKey(name)}
    </a>
  );
}
