// Keeps the keyboard focus near its place when the element that has it is removed.
import { useLayoutEffect, useRef } from "preact/hooks";

/** The focus moves to the nearest card that remains, or else to the view. */
export function keepFocus(): void {
  let path: readonly Element[] = [];
  const onUse = (event: Event): void => {
    path = event.composedPath().filter((target) => target instanceof Element);
  };
  addEventListener("focusin", onUse);
  addEventListener("pointerdown", onUse);
  // While Tab moves the focus, no element has it. The element that it leaves may be removed then.
  addEventListener("keydown", ({ key }) => {
    if (key === "Tab") path = [];
  });

  const observer = new MutationObserver(() => {
    if (path[0]?.isConnected !== false || document.activeElement !== document.body) return;

    const remaining = path.find(({ isConnected }) => isConnected);
    const container = remaining?.closest<HTMLElement>(".card") ?? document.querySelector("main");
    container?.setAttribute("tabindex", "-1");
    container?.focus({ preventScroll: true });
  });
  observer.observe(document.body, { childList: true, subtree: true });
}

interface Extension {
  readonly control: Element;
  readonly lastItem: Element | null;
}

/**
 * Moves the focus to the first added item when a list grows at the user's request.
 * @returns a function to call at that request, with the control that follows the list's items.
 */
export function useFocusOnAdded(itemCount: number): (control: Element | null) => void {
  const request = useRef<Extension | undefined>(undefined);

  useLayoutEffect(() => {
    const { control, lastItem } = request.current ?? {};
    request.current = undefined;
    // The user may have moved on while the items were loaded.
    const focused = document.activeElement;
    if (focused !== document.body && !control?.contains(focused)) return;

    const added = lastItem?.nextElementSibling;
    if (!(added instanceof HTMLElement)) return;
    added.tabIndex = -1;
    added.focus();
  }, [itemCount]);

  return (control) => {
    if (control) request.current = { control, lastItem: control.previousElementSibling };
  };
}
