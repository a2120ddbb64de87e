// An upload during which the program's second connection fails. The first one is slow enough to
// need repeated renewals, but works throughout, so nothing may be lost.
import { utf8Text } from "../../../../src/base/bytes.ts";
import { createConnection, type SimSocket } from "../network.ts";
import type { Program } from "../program.ts";
import type { VirtualTime } from "../virtualTime.ts";
import { runConcurrently } from "./context.ts";
import { createValue, type Load, valueMs } from "./loads.ts";

export const obstacles = ["refusedConnection", "queuedConnection", "stalledConnection"] as const;
export type Obstacle = (typeof obstacles)[number];

export const isObstacle = (name: string): name is Obstacle =>
  obstacles.some((obstacle) => obstacle === name);

/** The pauses between refused dials grow to at least half a second. */
export const obstructedDialsMax = 40;

/** So many values occupy the link for a little more than half of the TTL. */
const uploaderCount = 8;
const queueMs = uploaderCount * valueMs;
/** The client has opened its second connection by this time. */
const openedMs = 3_000;
/**
 * After a stall, the client waits for a second and two checks. Its watch then returns to the first
 * connection, finds its revision compacted, starts again, and reads the key.
 */
const returnMsMax = 2_000 + 3 * (queueMs + valueMs);

export function createObstructedUpload(
  time: VirtualTime,
  program: Program,
  obstacle: Obstacle,
): Load {
  return async (context, spare) => {
    const { client, observer, outsider, sleep, draw } = context;
    const { admit } = program;
    const admitted: SimSocket[] = [];
    let isAdmitting = obstacle === "stalledConnection";

    program.admit = (connect) => {
      const socket = isAdmitting ? connect() : createConnection(time, program.link);
      if (isAdmitting) admitted.push(socket);
      if (obstacle === "refusedConnection") time.after(1, () => socket.peer.resetAndDestroy());
      return socket;
    };

    let hasEnded = false;
    const upload = async (index: number): Promise<void> => {
      while (!hasEnded) await client.put("uploaded", createValue(context, index));
    };

    const deleteKey = async (): Promise<void> => {
      await sleep(openedMs + draw(openedMs));
      isAdmitting = false;
      for (const socket of admitted) {
        socket.pause();
        socket.peer.pause();
      }

      await outsider.delete(utf8Text(spare.key));
      // An upload does not delay the events of a watch that has stayed on the first connection.
      await sleep(admitted.length > 0 ? returnMsMax : valueMs);
      observer.expect("whether the loss of a lock was reported", spare.lost.aborted, true);

      await sleep(openedMs);
      hasEnded = true;
    };

    await Promise.all([runConcurrently(uploaderCount, upload), deleteKey()]);
    program.admit = admit;
  };
}
