// Who sent a request, for the queues that are shared between clients.
import type { Client, ClientKey } from "../base/collections/fairQueue.ts";

/** The call that carries a client's request. */
export interface ClientCall {
  /** Whether the client no longer waits for the response. */
  readonly cancelled: boolean;
  /** `host:port`; empty or missing for Unix sockets and within the process. */
  readonly address?: string;
  /** Identifies a connection that has no address. */
  readonly connection?: object | undefined;
  /** Keeps the request's bytes from the client's flow-control window until the call ends. */
  withholdWindow?(bytes: number): void;
  /** The time until the client's deadline; Infinity without one. */
  remainingMs?(): number;
  /** Called before the completion of a command that was applied, or that may still be. */
  onPossibleEffect?(): void;
  /** Called when a write leaves the queue of the write window. Only observed calls need it. */
  onAdmitted?(): void;
}

export interface Requester {
  /** The member's own requests and maintenance have no call, and never wait behind clients. */
  readonly call?: ClientCall;
  /** The user's name; empty or missing unless the client is authenticated. */
  readonly user?: string;
}

/** The group and the connection of all requests without a call. */
export const ownRequests: ClientKey = {};
const ownClient: Client = { group: ownRequests, connection: ownRequests };

export const formatUserKey = (user: string): string => `user ${user}`;

export function clientOf({ call, user }: Requester): Client {
  if (call === undefined) return ownClient;
  const connection = call.address || (call.connection ?? "local");
  return { group: user ? formatUserKey(user) : connection, connection };
}
