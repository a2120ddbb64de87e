// Keeps the step of a playback in the address, as in ?step=120.
import { useLayoutEffect, useRef } from "preact/hooks";
import type { Recording } from "../../protocol/inspect/scene.ts";
import { useOption } from "../kit/route.ts";
import { type Playback, usePlayback } from "./playback.ts";

/** Browsers ignore changes of the address that come too often, as while the timeline is dragged. */
const writeIntervalMsMin = 300;

/** Without a step in the address, a run opens at its failure, or else at its beginning. */
export function useAddressedPlayback(recording: Recording, speed: number): Playback {
  const { steps, droppedSteps, failure } = recording;
  const firstNumber = droppedSteps + 1;
  const opening = failure === undefined ? 0 : steps.length - 1;
  const [text, setText] = useOption("step", `${firstNumber + opening}`);
  const start = /^\d+$/.test(text) ? Number(text) - firstNumber : opening;
  const playback = usePlayback(steps, { start, speed });

  const written = useRef({ text, atMs: 0 });
  function write(): void {
    written.current = { text: `${firstNumber + playback.position}`, atMs: performance.now() };
    setText(written.current.text);
  }

  useLayoutEffect(() => {
    const timer = setTimeout(write, written.current.atMs + writeIntervalMsMin - performance.now());
    return () => clearTimeout(timer);
  }, [playback.position]);

  // The user has entered another address.
  useLayoutEffect(() => {
    if (text !== written.current.text) playback.go(start);
    written.current.text = text;
  }, [text]);

  return playback;
}
