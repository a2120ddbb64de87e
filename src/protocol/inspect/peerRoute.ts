// How the frames of one member reach another.

export interface PeerRoute {
  readonly state: "direct" | "relayed" | "down";
  /** Latest round trip on this route; undefined until it has been measured. */
  readonly roundTripMs: number | undefined;
}
