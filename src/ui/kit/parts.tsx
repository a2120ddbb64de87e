// The components that all views share.

import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import { leaseIdText } from "../../base/text/leaseIdText.ts";
import { shownKey, wholeKey } from "../text/byteText.ts";
import { numberText } from "../text/numbers.ts";
import { useFocusOnAdded } from "./focus.ts";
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

/** Each press of `ShowMore` doubles a list, but adds at least this many items. */
const addedItemsMin = 100;

interface ShowMoreProps {
  readonly shown: number;
  readonly total: number;
  /** Receives the new limit on the number of items. */
  readonly onShow: (limit: number) => void;
}

/** The last item of a list that does not show all of its items. */
export function ShowMore({ shown, total, onShow }: ShowMoreProps) {
  const item = useRef<HTMLLIElement>(null);
  const onPress = useFocusOnAdded(shown);
  const omitted = total - shown;
  if (omitted <= 0) return null;

  const added = Math.max(shown, addedItemsMin);
  const share = added < omitted ? `${numberText(added)} of ` : "";

  function show(): void {
    onPress(item.current);
    onShow(shown + added);
  }

  return (
    <li ref={item}>
      <button type="button" class="link" onClick={show}>
        {`Show ${share}${numberText(omitted)} more`}
      </button>
    </li>
  );
}

export function Problem({ text }: { readonly text: string | undefined }) {
  return text ? (
    <p role="alert" class="problem">
      {text}
    </p>
  ) : null;
}

interface LiveListProps<Items> {
  readonly label: string;
  readonly items: Items;
  readonly children: (items: Items) => ComponentChildren;
}

/** A list that new items would move. It stands still while one of its items has the focus. */
export function LiveList<Items>({ label, items, children }: LiveListProps<Items>) {
  const [held, setHeld] = useState<Items>();

  function onFocusIn({ currentTarget, target }: FocusEvent): void {
    const isOnScroller = (target as Node).parentNode === currentTarget;
    setHeld(isOnScroller ? undefined : (held ?? items));
  }

  function onFocusOut({ currentTarget, relatedTarget }: FocusEvent): void {
    // The item remains the active element while the user is in another window.
    const focused = (relatedTarget as Node | null) ?? document.activeElement;
    if (!(currentTarget as Node).contains(focused)) setHeld(undefined);
  }

  return (
    <div class="live-list" onFocusIn={onFocusIn} onFocusOut={onFocusOut}>
      <Scroller label={label}>{children(held ?? items)}</Scroller>
      {held !== undefined && <small class="muted">Paused until the focus leaves the list.</small>}
    </div>
  );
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

/** A key or a prefix in a question, where nothing of it may be lost. */
export function ExactKey({ name }: { readonly name: string }) {
  return <code class="exact">{wholeKey(name)}</code>;
}

export function LeaseLink({ id }: { readonly id: bigint }) {
  return (
    <a href={formatHref("leases", leaseIdText(id))}>
      <code>{leaseIdText(id)}</code>
    </a>
  );
}
