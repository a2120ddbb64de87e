// What `serve`, `init` and `join` pass to the code that runs one member.

import type { ServeSettings } from "../settings/settings.ts";
import { flagOfVariable } from "./sources.ts";

/** A member to run. */
export interface ServerCommand {
  readonly settings: ServeSettings;
  /**
   * Set by `init` and `join`, whose messages are for people, not JSON. It is called just before the
   * member is reported as ready, and returns the next steps.
   */
  readonly finishSetup?: () => Promise<string>;
  /** Called after a stop signal, while the member is still running. Must not reject. */
  readonly beforeStop?: () => Promise<void>;
}

/** With such variables, an empty line runs a member, as in a compose file. */
export const hasServerVariables = (environment: NodeJS.ProcessEnv): boolean =>
  Object.keys(environment).some((name) => flagOfVariable(name) !== undefined);
