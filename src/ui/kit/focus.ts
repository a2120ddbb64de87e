// Keeps the keyboard focus near its place when the element that has it is removed.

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
