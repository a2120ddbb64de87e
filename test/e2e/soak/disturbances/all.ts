// The disturbances, which are the rows of the table. A new feature adds the ways in which its
// clients can misbehave, and the faults that it must survive.
import type { Disturbance } from "../trial.ts";
import { faults } from "./faults.ts";
import { locks } from "./locks.ts";
import { queues } from "./queues.ts";
import { readers } from "./readers.ts";
import { teams } from "./teams.ts";
import { watchers } from "./watchers.ts";
import { writers } from "./writers.ts";

const none: Disturbance = {
  name: "none",
  summary: "Only the ordinary clients run.",
  run: (trial) => trial.check(),
};
const rows = [none, ...locks, ...queues, ...watchers, ...readers, ...writers, ...teams, ...faults];

/** In an order that needs few clusters. */
export const disturbances: readonly Disturbance[] = [
  ...new Set(rows.map(({ layout }) => layout)),
].flatMap((layout) => rows.filter((row) => row.layout === layout));
