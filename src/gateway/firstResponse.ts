// Tells from a forwarded connection whether its endpoint responds. A hung member, or a TCP proxy
// for a dead one, only accepts connections.
import { Socket } from "node:net";
import type { Duplex } from "node:stream";

/** A running member reacts to the first bytes of a connection, and to its end, within this time. */
const reactionMsMax = 1_000;

interface ResponseListener {
  onResponse(): void;
  onFailure(reason: string): void;
}

/**
 * Calls the listener at most once. A client that leaves early proves nothing about the member, so
 * the member is sent the end of the data. A running one then responds or closes its side.
 *
 * @returns a function that tells whether it still waits, and will close `member` if the client has
 * gone.
 */
export function awaitFirstResponse(
  client: Socket,
  member: Duplex,
  listener: ResponseListener,
): () => boolean {
  let isWaiting = true;
  let requestMs: number | undefined;
  let timer: NodeJS.Timeout | undefined;

  const stop = (): void => {
    isWaiting = false;
    clearTimeout(timer);
    if (client.destroyed && !client.readableEnded) member.destroy();
    client.off("data", onRequest).off("end", onClientEnd).off("close", onClientClose);
    member.off("data", onResponse).off("end", onMemberEnd).off("close", onMemberEnd);
  };
  const fail = (reason: string): void => {
    stop();
    if (requestMs !== undefined) listener.onFailure(reason);
  };
  const failAsHung = (): void => fail("a client's connection ended without a response");

  const onRequest = (): void => {
    requestMs ??= performance.now();
  };
  const onResponse = (): void => {
    stop();
    listener.onResponse();
  };
  const onMemberEnd = (): void => {
    if (client.readableEnded || client.destroyed) stop();
    else fail("it closed a client's connection without a response");
  };

  const onClientEnd = (): void => {
    if (member instanceof Socket) awaitReaction();
    else onClientClose();
  };
  const onClientClose = (): void => {
    if (requestMs !== undefined && performance.now() - requestMs >= reactionMsMax) {
      failAsHung();
    } else if (requestMs !== undefined && member instanceof Socket) {
      member.unpipe(client).resume();
      member.end();
      awaitReaction();
    } else {
      // Only TCP passes on the end of the data.
      stop();
    }
  };
  const awaitReaction = (): void => {
    timer ??= setTimeout(failAsHung, reactionMsMax).unref();
  };

  client.on("data", onRequest).on("end", onClientEnd).on("close", onClientClose);
  member.on("data", onResponse).on("end", onMemberEnd).on("close", onMemberEnd);
  return () => isWaiting;
}
