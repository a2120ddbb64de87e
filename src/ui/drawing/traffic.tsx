// Messages as they travel: for each scene at most one mark on each track, whatever the load. The
// browser's compositor moves the marks, so no script runs for a frame.
import { useLayoutEffect, useRef } from "preact/hooks";
import type { Flight, Scene } from "../../protocol/inspect/scene.ts";
import { computeHeading, layOutTracks, pointAlong, type Track } from "./geometry.ts";
import { isCut } from "./story.ts";

/** The families of messages, rarest first. A track shows the rarest one that it carries. */
export const families = ["vote", "snapshot", "entries", "heartbeat"] as const;

const familyByKind: Readonly<Record<Flight["kind"], (typeof families)[number]>> = {
  vote: "vote",
  voteReply: "vote",
  timeoutNow: "vote",
  snapshot: "snapshot",
  append: "entries",
  appendReply: "entries",
  forward: "entries",
  heartbeat: "heartbeat",
  heartbeatReply: "heartbeat",
  readIndex: "heartbeat",
  readIndexReply: "heartbeat",
};

const marksMax = 96;
/** How far a message gets on a track that is cut. */
export const cutShare = 0.35;
const prefersReducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

export interface TrafficProps {
  readonly scene: Scene;
  readonly isMoving: boolean;
  /** The time that a mark takes from one member to another. */
  readonly travelMs?: number;
}

export function Traffic({ scene, isMoving, travelMs = 700 }: TrafficProps) {
  const layer = useRef<HTMLDivElement>(null);
  const moves = isMoving && !prefersReducedMotion.matches;

  useLayoutEffect(() => {
    const marks = layer.current;
    if (marks === null || (moves && document.hidden)) return undefined;

    if (!moves) marks.replaceChildren();
    for (const track of layOutTracks(scene)) {
      const mark = createMark(scene, track);
      if (mark === undefined || marks.childElementCount >= marksMax) continue;

      const reach = isCut(scene, track) ? cutShare : 1;
      marks.append(mark);
      mark.style.transform = transformAt(track, moves ? reach : reach / 2);
      if (!moves) continue;

      const transform = [transformAt(track, 0), transformAt(track, reach)];
      mark.animate({ transform }, travelMs * reach).onfinish = () => mark.remove();
    }
    return moves ? undefined : () => marks.replaceChildren();
  }, [scene, moves]);

  return <div class="traffic" ref={layer} aria-hidden="true" />;
}

function createMark({ flights }: Scene, track: Track): HTMLElement | undefined {
  const onTrack = flights.filter(({ from, to }) => from === track.from && to === track.to);
  const rarest = families.find((family) =>
    onTrack.some(({ kind }) => familyByKind[kind] === family),
  );
  const [flight] = onTrack
    .filter(({ kind }) => familyByKind[kind] === rarest)
    .sort((a, b) => b.count - a.count);
  if (flight === undefined) return undefined;

  const mark = document.createElement("i");
  mark.classList.add("mark", familyByKind[flight.kind]);
  mark.classList.toggle("reply", flight.kind.endsWith("Reply"));
  return mark;
}

function transformAt(track: Track, share: number): string {
  const { x, y } = pointAlong(track, share);
  // A mark has its point at the upper right.
  return `translate(${x}cqw, ${y}cqw) rotate(${computeHeading(track) + Math.PI / 4}rad)`;
}
