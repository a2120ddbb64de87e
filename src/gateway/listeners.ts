// Binds one of the gateway's ports on all addresses of its host name.
import type { AddressInfo, Server } from "node:net";
import { errorMessage } from "../base/builtins.ts";
import { StartError } from "../base/startError.ts";
import type { Address } from "../net/address.ts";
import { bindEvery } from "../net/bindEvery.ts";
import { listenOn } from "../net/listen.ts";

export interface Listeners {
  readonly port: number;
  readonly addresses: readonly AddressInfo[];
  /** Stops accepting connections. The open ones continue. */
  close(): void;
}

/** @throws {StartError} */
export async function listenOnEvery(
  address: Address,
  createServer: () => Server,
): Promise<Listeners> {
  const bind = async (at: Address) => {
    const server = createServer();
    await listenOn(server, at);
    const info = server.address() as AddressInfo;
    const close = async (): Promise<void> => {
      server.close();
    };
    return { info, port: info.port, close };
  };

  const bound = await bindEvery(address, bind).catch((cause) => {
    throw new StartError(errorMessage(cause), { cause });
  });
  return {
    port: bound[0]?.port ?? address.port,
    addresses: bound.map(({ info }) => info),
    close: () => {
      for (const one of bound) void one.close();
    },
  };
}
