// Reads --http-proxy of a server.
import { errorMessage } from "../../base/builtins.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { type ProxyRules, parseProxyOption } from "../../net/proxyRules.ts";
import type { Settings } from "./settings.ts";

export function readHttpProxy(
  settings: Settings,
  environment: NodeJS.ProcessEnv,
): ProxyRules | undefined {
  const source = settings.sourceOf("http-proxy");
  try {
    return parseProxyOption(settings.text("http-proxy"), source, environment);
  } catch (error) {
    throw usageError(errorMessage(error));
  }
}
