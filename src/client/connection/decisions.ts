// Publishes what a client decides about its connections on the diagnostics channel
// "quorlet.connection", and prints it with NODE_DEBUG=quorlet. Browsers have neither.
import type { ConnectFailure } from "../../net/connectFailure.ts";

export interface Decision {
  readonly action:
    | "dial"
    | "open"
    | "drain"
    | "close"
    | "silent"
    | "follow-leader"
    | "leave"
    | "give-up-calls"
    | "hold-writes"
    | "test"
    | "move"
    | "adopt-cluster"
    | "count-detour";
  /** The key of the connection: its address, with `#NUMBER` if it has replaced another one. */
  readonly connection: string;
  readonly reason: string;
  readonly failure: ConnectFailure | undefined;
}

const { process: nodeProcess } = globalThis;
const diagnostics = nodeProcess?.getBuiltinModule?.("node:diagnostics_channel");
const channel = diagnostics?.channel("quorlet.connection");
// The log does not subscribe, since two copies of the package would print each decision twice.
const util = nodeProcess?.env?.NODE_DEBUG ? nodeProcess.getBuiltinModule?.("node:util") : undefined;
const debug = util?.debuglog("quorlet");

export function publish(
  action: Decision["action"],
  { key }: { readonly key: string },
  cause: ConnectFailure | string = "",
): void {
  const failure = typeof cause === "string" ? undefined : cause;
  const reason = typeof cause === "string" ? cause : cause.message;
  channel?.publish({ action, connection: key, reason, failure } satisfies Decision);

  if (debug === undefined) return;
  const detail = failure === undefined ? reason : `${reason} (${failure.step}, ${failure.code})`;
  debug("%s %s%s", action, key, detail === "" ? "" : `: ${detail}`);
}
