// The address of a view: #/view/subject. Links and the browser's history work without a server.
import { useEffect, useLayoutEffect, useState } from "preact/hooks";

export interface Route {
  readonly view: string;
  /** A key, a prefix or a seed, in latin1; may be empty. */
  readonly subject: string;
}

export function formatHref(view: string, subject: string): string {
  const percent = (char: string): string => `%${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
  return `#/${view}/${subject.replace(/[^\w./:-]/g, percent)}`;
}

/**
 * @param mayLeave is called before the route changes. If it returns false, the address is restored.
 */
export function useRoute(mayLeave: () => boolean): Route {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    // A hashchange cannot be cancelled, only undone, so each history entry stores its position.
    let shown = { hash, position: -1 };
    const onChange = (): void => {
      const position: number = history.state ?? shown.position + 1;
      history.replaceState(position, "");

      const from = parseRoute(shown.hash);
      const to = parseRoute(location.hash);
      if ((from.view === to.view && from.subject === to.subject) || mayLeave()) {
        shown = { hash: location.hash, position };
        setHash(shown.hash);
      } else {
        history.go(shown.position - position);
      }
    };

    onChange();
    addEventListener("hashchange", onChange);
    return () => removeEventListener("hashchange", onChange);
  }, []);

  return parseRoute(hash);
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

function parseRoute(hash: string): Route {
  const [, view = "", escaped = ""] = /^#\/(\w+)\/?(.*)$/.exec(hash) ?? [];
  const subject = escaped.replace(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
  return { view, subject };
}
