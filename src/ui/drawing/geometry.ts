// Where members and their links lie in the ring, in hundredths of its square.
import type { Link, Scene, SceneMember } from "../../protocol/inspect/scene.ts";

export interface Point {
  readonly x: number;
  readonly y: number;
}

export interface Seat extends Point {
  readonly member: SceneMember;
}

/** One direction between two members, from rim to rim. */
export interface Track extends Link {
  readonly start: Point;
  readonly end: Point;
}

const ringRadius = 38;
/** Each track is shifted this far to its right, so that the two directions do not overlap. */
const trackOffset = 1.3;

export const seatRadius = ({ members }: Scene): number => (members.length <= 5 ? 12 : 10.5);

export function layOutSeats({ members }: Scene): readonly Seat[] {
  const radius = members.length === 1 ? 0 : ringRadius;
  // An odd number of members leaves the bottom of the circle empty.
  const lift = members.length % 2 === 1 ? (1 - Math.cos(Math.PI / members.length)) / 2 : 0;
  return members.map((member, i) => {
    const angle = (2 * Math.PI * i) / members.length;
    return { member, x: 50 + radius * Math.sin(angle), y: 50 + radius * (lift - Math.cos(angle)) };
  });
}

export function layOutTracks(scene: Scene): readonly Track[] {
  const seats = layOutSeats(scene);
  return seats.flatMap((a) =>
    seats.filter((b) => b !== a).map((b) => trackBetween(a, b, seatRadius(scene))),
  );
}

/** @param share 0 at the start, 1 at the end. */
export function pointAlong({ start, end }: Track, share: number): Point {
  return { x: start.x + (end.x - start.x) * share, y: start.y + (end.y - start.y) * share };
}

export const computeHeading = ({ start, end }: Track): number =>
  Math.atan2(end.y - start.y, end.x - start.x);

function trackBetween(a: Seat, b: Seat, rim: number): Track {
  const length = Math.hypot(b.x - a.x, b.y - a.y);
  const dx = (b.x - a.x) / length;
  const dy = (b.y - a.y) / length;

  const at = (distance: number): Point => ({
    x: a.x + dx * distance - dy * trackOffset,
    y: a.y + dy * distance + dx * trackOffset,
  });
  return { from: a.member.id, to: b.member.id, start: at(rim), end: at(length - rim) };
}
