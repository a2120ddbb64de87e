// Ends the test run in Jest, which requires a separate module for this.
import { globalTeardown } from "./setup.ts";

/** Closes the shared cluster, as the `globalTeardown` of Jest. */
// biome-ignore lint/style/noDefaultExport: Jest looks for it.
export default function teardown(): Promise<void> {
  return globalTeardown();
}
