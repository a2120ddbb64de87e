// Opens the destination that a location names. The S3 and encryption libraries load on first use.
import { defaultProxy, type ProxyRules } from "../../net/proxyRules.ts";
import { type Destination, DestinationError } from "./destination.ts";
import { DirectoryDestination } from "./directory.ts";
import { plain } from "./plain.ts";
import { checkRights } from "./rights.ts";
import { parseS3Settings } from "./s3Settings.ts";

export interface DestinationOptions {
  /**
   * Whether objects will be stored. If so, a missing directory is created and rights are checked.
   */
  readonly write?: boolean;
  /** A file from `age-keygen`, with which all objects are encrypted. */
  readonly keyFile?: string | undefined;
  /** The variables that configure S3. Without keys in them, the SDK reads those of the process. */
  readonly environment?: NodeJS.ProcessEnv;
  /** Replaces the proxy that the variables name. Default: that of the server. */
  readonly proxy?: ProxyRules | undefined;
  /**
   * Its signal ends the waiting for an S3 server. Writers ignore it, to store their last changes.
   */
  readonly interrupted?: () => AbortSignal;
}

/** @throws {DestinationError} */
export async function openDestination(
  location: string,
  options: DestinationOptions = {},
): Promise<Destination> {
  if (options.keyFile === undefined) return plain(await openStorage(location, options));

  const { encrypted, readKeys } = await import("./encrypted.ts");
  const keys = await readKeys(options.keyFile);
  return encrypted(await openStorage(location, options), keys);
}

async function openStorage(location: string, options: DestinationOptions): Promise<Destination> {
  const storage = await openByScheme(location, options);
  if (options.write) await checkRights(storage);
  return storage;
}

async function openByScheme(
  location: string,
  { write = false, environment = {}, proxy = defaultProxy(), interrupted }: DestinationOptions,
): Promise<Destination> {
  if (/^s3:/i.test(location)) {
    const settings = { ...parseS3Settings(location, environment), ...(proxy && { proxy }) };
    const signal = write ? undefined : interrupted?.();
    const { S3Destination } = await import("./s3.ts");
    return await S3Destination.open(settings, { write, signal });
  }

  if (location === "" || /^[a-z][a-z0-9+.-]+:\//i.test(location)) {
    const message = `a backup location must be a directory or s3://BUCKET/PATH, but is ${JSON.stringify(location)}`;
    throw new DestinationError("configuration", message);
  }
  return await DirectoryDestination.open(location, write);
}
