// Copies bytes between a client and a member. Each side is read only as fast as the other accepts.
import { Socket } from "node:net";
import type { Duplex } from "node:stream";

/** After a socket has been sent the end of its data, it is closed if it is idle for this long. */
const lingerMs = 10_000;

/** @param isMemberKept whether the caller will close `member` if the client fails now. */
export function forward(client: Duplex, member: Duplex, isMemberKept: () => boolean): void {
  copy(client, member, isMemberKept);
  copy(member, client, () => false);
}

function copy(source: Duplex, destination: Duplex, isKept: () => boolean): void {
  source.pipe(destination);

  source.on("close", () => {
    if (!source.readableEnded && !isKept()) destination.destroy();
    // Closing a socket with unread input would reset it, and discard its unsent output.
    else destination.unpipe(source).resume();
  });

  destination.on("finish", () => {
    if (destination instanceof Socket) {
      destination.setTimeout(lingerMs, () => destination.destroy());
    } else {
      // A WebSocket cannot be closed in only one direction.
      destination.destroy();
    }
  });
}
