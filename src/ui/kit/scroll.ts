// Restores the window's scroll position after Back or a reload. The browser would do so before the
// view has loaded its content, when the page is still too short.
import { useLayoutEffect } from "preact/hooks";
import { keepDetail, recallDetail, returnCount, route } from "./route.ts";

const detailName = "scroll";

export function useKeptScroll(): void {
  const { view, subject } = route.value;
  useLayoutEffect(() => scrollTo(0, 0), [view]);
  useLayoutEffect(followScroll, [view, subject, returnCount.value]);
}

/** @returns a function that ends it. */
function followScroll(): () => void {
  history.scrollRestoration = "manual";
  const wantedPx = recallDetail<number>(detailName);
  /** The position that was set last, while the page is growing. */
  let restoredPx: number | undefined;

  function restore(): void {
    scrollTo(0, wantedPx ?? 0);
    restoredPx = scrollY;
  }

  function onScroll(): void {
    if (scrollY === restoredPx) return;
    restoredPx = undefined;
    growth.disconnect();
    keepDetail(detailName, scrollY);
  }

  const growth = new ResizeObserver(restore);
  if (wantedPx === undefined) {
    keepDetail(detailName, scrollY);
  } else {
    restore();
    growth.observe(document.body);
  }

  addEventListener("scroll", onScroll);
  return () => {
    growth.disconnect();
    removeEventListener("scroll", onScroll);
  };
}
