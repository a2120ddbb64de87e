// The gateway of `quorlet dev --gateway`. It listens before the members start, because they must
// know its port to admit the dashboard's page from there.
import { openFilesMax } from "../../base/system.ts";
import { ClusterTracker } from "../../gateway/follow/clusterTracker.ts";
import { Gateway } from "../../gateway/gateway.ts";
import { isWildcard, parseUpstream } from "../../gateway/upstreams.ts";
import { type Address, addressText } from "../../net/address.ts";

const retryDelayMs = 60_000;

interface DevGateway {
  /** HOST:PORT for clients. */
  readonly endpoint: string;
  /** Resolves when it forwards to these members. Clients wait until then. */
  follow(endpoints: readonly string[]): Promise<void>;
  close(): void;
}

/** @throws {StartError} */
export async function bindDevGateway(
  address: Address,
  print: (line: string) => void,
): Promise<DevGateway> {
  // The start is not reported, since the command prints the members itself.
  let isFollowing = false;
  const log = (message: string): void => {
    if (isFollowing) print(`gateway: ${message}`);
  };

  // The members share the files of this process.
  const filesMax = openFilesMax() / 2;
  const options = { upstreams: [], retryDelayMs, proxy: undefined, filesMax, log };
  const gateway = new Gateway({ ...options, awaitsRanks: true });
  const { port, addresses: listeners, close } = await gateway.listen(address);
  let tracker: ClusterTracker | undefined;

  return {
    endpoint: addressText({ host: isWildcard(address.host) ? "127.0.0.1" : address.host, port }),
    follow: async (endpoints) => {
      const upstreams = endpoints.map((endpoint) => parseUpstream(endpoint));
      tracker = new ClusterTracker(gateway, { upstreams, access: {}, listeners, log });
      await tracker.started;
      isFollowing = true;
    },
    close: () => {
      close();
      tracker?.close();
      gateway.closeAll();
    },
  };
}
