// The reasons to reject a peer for which the log gives a hint (setupHints.ts). They are sent in a
// header, so members of other releases read them too.

export const rejectionTexts = {
  otherCluster: "cluster ID mismatch",
  otherReceiver: "the request is addressed to another member",
  otherResponder: "another member responded",
  notAnUpgrade: "the request is not a WebSocket upgrade",
  tlsOnPlainPort: "received a TLS handshake on a port without TLS",
} as const;

/** A response without a reason is not from a member. */
export const refusalText = (
  status: number | string | undefined,
  reason = "no reason given",
): string => `refused with ${status}: ${reason}`;
