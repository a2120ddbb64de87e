// The user's place, to which Back and a reload return. The address, #/view/subject?options, holds
// what is worth sharing. Details, such as a scroll position, are kept for each history entry.
import { signal } from "@preact/signals";
import { useLayoutEffect, useState } from "preact/hooks";
import { attempt } from "../../base/attempt.ts";

type Options = Readonly<Record<string, string>>;

export interface Route {
  readonly view: string;
  /** A key, a prefix or a seed, in latin1; may be empty. */
  readonly subject: string;
  readonly options: Options;
}

interface HistoryEntry {
  readonly position: number;
  hash: string;
  /** The browser may write these to disk, so they must not contain the values of keys. */
  readonly details: Record<string, unknown>;
}

/** No browser keeps more history entries for a tab. */
const entriesMax = 100;

// A number in `history.state` is the position of an entry that the page has shown before.
let shown = enter(history.state ?? history.length);

export const route = signal(parseRoute(shown.hash));
/** Counts the moves by Back and Forward. After each, the view starts again as after a reload. */
export const returnCount = signal(0);

/** A link within the current view keeps its options, unless others are given. */
export function formatHref(view: string, subject: string, options?: Options): string {
  const percent = (char: string): string => `%${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
  const path = `#/${view}/${subject.replace(/[^\w./:-]/g, percent)}`;
  const current = view === route.value.view ? route.value.options : {};
  const query = new URLSearchParams(options ?? current).toString().replaceAll("%2F", "/");
  return query === "" ? path : `${path}?${query}`;
}

/**
 * Makes `route` follow the address.
 * @param mayLeave is called before the subject changes. If it returns false, the address is
 * restored.
 */
export function followAddress(mayLeave: () => boolean): void {
  addEventListener("hashchange", () => {
    const isReturn = history.state !== null;
    const position: number = history.state ?? shown.position + 1;
    if (position === shown.position) return;

    const from = route.value;
    const to = parseRoute(location.hash);
    if ((from.view !== to.view || from.subject !== to.subject) && !mayLeave()) {
      // A hashchange cannot be cancelled, only undone.
      history.replaceState(position, "");
      history.go(shown.position - position);
      return;
    }

    shown = enter(position);
    route.value = to;
    if (isReturn) returnCount.value++;
  });
}

/** A state that the address holds. Changing it adds no history entry. */
export function useOption(name: string, fallback: string): [string, (value: string) => void] {
  function set(value: string): void {
    // The browser has moved to another entry, and has yet to report it.
    if (history.state !== shown.position && location.hash !== shown.hash) return;

    const { view, subject } = route.value;
    const options = { ...route.value.options, [name]: value };
    if (value === fallback) delete options[name];

    route.value = { view, subject, options };
    shown.hash = formatHref(view, subject);
    // Safari throws if the address changes too often.
    attempt(() => history.replaceState(shown.position, "", shown.hash));
    storeEntry();
  }

  return [route.value.options[name] ?? fallback, set];
}

/** Returns what `keepDetail` has kept for the current history entry. */
export const recallDetail = <T>(name: string): T | undefined =>
  shown.details[name] as T | undefined;

/** Keeps a JSON value for the current history entry. */
export function keepDetail(name: string, value: unknown): void {
  shown.details[name] = value;
  storeEntry();
}

/** Calls `keepDetail` for each new value and entry. Undefined leaves the kept value unchanged. */
export function useDetail(name: string, value: unknown): void {
  useLayoutEffect(() => {
    if (value !== undefined) keepDetail(name, value);
  }, [name, JSON.stringify(value), route.value]);
}

/** Like `useState`, but Back and a reload restore the state. */
export function useKeptState<T>(name: string, initial: T): [T, (value: T) => void] {
  const [state, setState] = useState(recallDetail<T>(name) ?? initial);
  useDetail(name, state);
  return [state, setState];
}

/**
 * Makes the browser ask before it reloads, closes or leaves the page while `isNeeded` returns true.
 */
export function useUnloadWarning(isNeeded: () => boolean): void {
  useLayoutEffect(() => {
    const onUnload = (event: Event): void => {
      if (isNeeded()) event.preventDefault();
    };
    addEventListener("beforeunload", onUnload);
    return () => removeEventListener("beforeunload", onUnload);
  }, [isNeeded]);
}

/** Numbers the browser's current history entry, and loads its details if it was shown before. */
function enter(position: number): HistoryEntry {
  const stored: HistoryEntry | undefined = attempt(() =>
    JSON.parse(sessionStorage[storageKeyOf(position)]),
  );
  const isKnown = history.state !== null && stored?.hash === location.hash;

  history.replaceState(position, "");
  return { position, hash: location.hash, details: isKnown ? stored.details : {} };
}

/** Browsers limit the rate of changes to `history.state`, which scrolling would exceed. */
function storeEntry(): void {
  attempt(() => sessionStorage.setItem(storageKeyOf(shown.position), JSON.stringify(shown)));
}

function storageKeyOf(position: number): string {
  return `quorlet history ${position % entriesMax}`;
}

function parseRoute(hash: string): Route {
  const [, view = "", escaped = "", query = ""] = /^#\/(\w+)\/?([^?]*)(.*)$/.exec(hash) ?? [];
  const subject = escaped.replace(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
  return { view, subject, options: Object.fromEntries(new URLSearchParams(query)) };
}
