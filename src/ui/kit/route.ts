// The address of a view: #/view/subject. Links and the browser's history work without a server.
import { useEffect, useState } from "preact/hooks";

export interface Route {
  readonly view: string;
  /** A key, a prefix or a seed, in latin1; may be empty. */
  readonly subject: string;
}

export function hrefOf(view: string, subject: string): string {
  const percent = (char: string): string => `%${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
  return `#/${view}/${subject.replace(/[^\w./:-]/g, percent)}`;
}

export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const onChange = (): void => setHash(location.hash);
    onChange();
    addEventListener("hashchange", onChange);
    return () => removeEventListener("hashchange", onChange);
  }, []);
  const [, view = "", escaped = ""] = /^#\/(\w+)\/?(.*)$/.exec(hash) ?? [];
  const subject = escaped.replace(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
  return { view, subject };
}
