// The position in a recording, and its movement while it plays.
import { useEffect, useState } from "preact/hooks";
import type { Step } from "../../protocol/inspect/scene.ts";
import { positionAt } from "../drawing/story.ts";

const frameMs = 100;

interface PlaybackPosition {
  readonly position: number;
  /** The first of the steps that the last movement has passed. */
  readonly from: number;
  /** Virtual time; it may lie between two steps. */
  readonly atMs: number;
  /** Playing stops at this step. */
  readonly until: number;
}

export interface Playback extends PlaybackPosition {
  readonly isPlaying: boolean;
  /** Goes to a step, and plays from there if `until` is a later one. */
  go(position: number, until?: number): void;
}

/** @param speed virtual seconds in a real one. */
export function usePlayback(
  steps: readonly Step[],
  { start, speed }: { readonly start: number; readonly speed: number },
): Playback {
  function headAt(wanted: number, until = 0): PlaybackPosition {
    const position = Math.max(0, Math.min(wanted, steps.length - 1));
    return { position, from: position, atMs: steps[position]?.atMs ?? 0, until };
  }

  function advanced(old: PlaybackPosition): PlaybackPosition {
    if (old.position >= old.until) return old;
    const atMs = old.atMs + frameMs * speed;
    const position = positionAt(steps, atMs);
    if (position >= old.until) return headAt(old.until);
    return { position, from: old.position + 1, atMs, until: old.until };
  }

  const [head, setHead] = useState(headAt(start));
  const isPlaying = head.position < head.until;
  useEffect(() => {
    if (!isPlaying) return undefined;
    const timer = setInterval(() => setHead(advanced), frameMs);
    return () => clearInterval(timer);
  }, [isPlaying, speed]);

  return { ...head, isPlaying, go: (position, until) => setHead(headAt(position, until)) };
}
