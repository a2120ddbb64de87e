// Who sent a request, for the queues that are shared between clients.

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
}

export interface Requester {
  /** Missing for the member's own requests and for maintenance, which never wait behind clients. */
  readonly call?: ClientCall;
  /** Empty or missing unless the client is authenticated. */
  readonly user?: string;
}

/** A user, or otherwise a connection. A string is also the client's name in reports. */
export type ClientKey = string | object;

/** The client of all requests without a call. */
export const ownRequests: ClientKey = {};

export const userKeyOf = (user: string): string => `user ${user}`;

export function clientKeyOf({ call, user }: Requester): ClientKey {
  if (call === undefined) return ownRequests;
  return user ? userKeyOf(user) : call.address || (call.connection ?? "local");
}
