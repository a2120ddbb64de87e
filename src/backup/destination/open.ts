// Opens the destination that a location names.
import { type Destination, DestinationError } from "./destination.ts";
import { DirectoryDestination } from "./directory.ts";

export interface DestinationOptions {
  /** Whether objects will be stored. A missing directory is then created. */
  readonly write?: boolean;
}

/** @throws {DestinationError} */
export async function openDestination(
  location: string,
  options: DestinationOptions = {},
): Promise<Destination> {
  if (location === "" || /^[a-z][a-z0-9+.-]+:\//i.test(location)) {
    const message = `a backup location must be a directory, but is ${JSON.stringify(location)}`;
    throw new DestinationError("configuration", message);
  }
  return await DirectoryDestination.open(location, options.write ?? false);
}
