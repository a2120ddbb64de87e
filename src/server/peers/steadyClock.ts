// A clock that counts from the start of the process, for measuring how much time has passed.
import type { Clock } from "../../base/ports.ts";

export const steadyClock: Clock = { nowMs: () => performance.now() };
