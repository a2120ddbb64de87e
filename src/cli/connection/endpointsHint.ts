import type { ConnectFailure } from "../../net/connectFailure.ts";
import { globalFlags } from "../globals.ts";

/**
 * It names no other address, since a cluster that responds there may not be the intended one.
 * @param failures the connection errors, by endpoint, of a command line without --endpoints.
 */
export function endpointsHint(
  failures: ReadonlyMap<string, ConnectFailure>,
  environment: NodeJS.ProcessEnv,
): string | undefined {
  const { fallback } = globalFlags.endpoints;
  const isRefused = failures.get(fallback)?.code === "ECONNREFUSED";
  if (!isRefused || environment.ETCDCTL_ENDPOINTS) return undefined;

  return [
    `By default, a command uses only ${fallback}. If that member is down, or the`,
    "cluster is elsewhere, list the addresses of its members in --endpoints.",
  ].join("\n");
}
