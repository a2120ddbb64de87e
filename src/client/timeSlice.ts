// Lets the event loop run during a `for await` loop over items that have already arrived. Such a
// loop consists of microtasks, so no timer would fire, and no lease would be renewed.
import { afterTurn, realTime } from "./platform.ts";

/** Loops may keep the event loop waiting for this long. */
const sliceMsMax = 20;

/** All loops share the slice, since they share the event loop. It ends with the current turn. */
let slice: { readonly endMs: number; readonly ended: Promise<void> } | undefined;

/** @returns a promise that the caller must await before it yields an item, if a pause is due. */
export function pauseIfDue(): Promise<void> | undefined {
  const nowMs = realTime.nowMs();
  slice ??= { endMs: nowMs + sliceMsMax, ended: new Promise(endSliceAfterTurn) };
  return nowMs > slice.endMs ? slice.ended : undefined;
}

function endSliceAfterTurn(onEnded: () => void): void {
  afterTurn(() => {
    slice = undefined;
    onEnded();
  });
}
