// Parses the URLs of Unix sockets, and removes the socket files of exited processes.
import { lstat, rm } from "node:fs/promises";
import { connect } from "node:net";

/** The size of `sun_path`. For a longer path, Node reports only EINVAL. */
const pathBytesMax = process.platform === "linux" ? 108 : 104;

interface UnixUrl {
  readonly path: string;
  readonly isTls: boolean;
  /** The name that a certificate must have: NAME for `unixs://NAME:PORT`, otherwise localhost. */
  readonly host: string;
  /** The origin to use in HTTP requests over the socket. */
  readonly origin: string;
}

/** As in etcd, `unix://name:1` is the file `name:1` in the working directory. */
export function parseUnixUrl(url: string): UnixUrl | undefined {
  const [, scheme, path] = /^(unixs?):\/\/(.+)$/.exec(url) ?? [];
  if (path === undefined) return undefined;

  const name = /^([\w.-]+):\d+$/.exec(path)?.[1] ?? "";
  const host = URL.canParse(`http://${name}`) ? name : "localhost";
  const isTls = scheme === "unixs";
  return { path, isTls, host, origin: `${isTls ? "https" : "http"}://${host}` };
}

/** Removes a stale socket file. Other files, and sockets that accept connections, stay in place. */
export async function prepareSocketPath(path: string): Promise<void> {
  const bytes = Buffer.byteLength(path);
  if (bytes > pathBytesMax) {
    throw new Error(`a socket path must have at most ${pathBytesMax} bytes, got ${bytes}`);
  }

  const file = await lstat(path).catch(() => undefined);
  if (file === undefined) return;
  if (!file.isSocket()) throw new Error("the file exists and is not a socket");

  const probe = connect({ path });
  const isStale = await new Promise<boolean>((resolve) => {
    probe.on("connect", () => resolve(false));
    probe.on("error", ({ code }: NodeJS.ErrnoException) => resolve(code === "ECONNREFUSED"));
  });
  probe.destroy();
  if (isStale) await rm(path, { force: true });
}
