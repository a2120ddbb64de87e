// Forms a cluster with `quorlet init` and `quorlet join`.
import type { Child } from "./child.ts";
import { readyLines } from "./memberProcess.ts";

const timeoutMs = 60_000;

export interface FormedCluster {
  readonly token: string;
  /** The servers, in the order of their hosts. */
  readonly members: readonly Child[];
}

/**
 * Runs `init` on the first host, and then `join` on all others at once. It resolves when all serve.
 * @param start runs the command on a host, with that host's own flags.
 * @param initFlags are added only to `init`.
 */
export async function formCluster<Host>(
  hosts: readonly Host[],
  start: (host: Host, command: readonly string[], at: number) => Child | Promise<Child>,
  initFlags: readonly string[] = [],
): Promise<FormedCluster> {
  const serve = async (host: Host, command: readonly string[], at: number): Promise<Child> => {
    const child = await start(host, command, at);
    await child.line({ pattern: readyLines.quorlet, timeoutMs });
    return child;
  };

  const [firstHost, ...otherHosts] = hosts;
  if (firstHost === undefined) throw new RangeError("a cluster must have at least one host");

  // Without a terminal, `init` prints a token only with this flag.
  const first = await serve(firstHost, ["init", "--token-ttl=24h", ...initFlags], 0);
  const [, token = ""] = await first.line({ pattern: /quorlet join (\S+)/, timeoutMs });
  const others = await Promise.all(
    otherHosts.map((host, at) => serve(host, ["join", token], at + 1)),
  );
  return { token, members: [first, ...others] };
}
