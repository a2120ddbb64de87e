// Reads server settings from given flags, variables and a configuration file.
import assert from "node:assert/strict";
import { ConfigError } from "../../../src/base/configError.ts";
import { type ServeConfig, serveConfig } from "../../../src/launch/serve/serve.ts";
import { gatherSettings, type SettingSources } from "../../../src/launch/serve/sources.ts";

export interface Given {
  readonly args?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly file?: string | Uint8Array;
  readonly hasData?: boolean;
}

export const parseConfig = (
  sources: SettingSources & Parameters<typeof serveConfig>[1],
): ServeConfig => serveConfig(gatherSettings(sources), sources);

export function config({ args = [], environment = {}, file, hasData = false }: Given): ServeConfig {
  const readFile = (path: string): Uint8Array => {
    if (file === undefined) throw new Error(`ENOENT: no such file, open '${path}'`);
    return typeof file === "string" ? Buffer.from(file) : file;
  };
  return parseConfig({ args, environment, readFile, isInUse: () => hasData });
}

export function rejection(given: Given): { readonly message: string; readonly exitCode: number } {
  try {
    config(given);
  } catch (error) {
    assert.ok(error instanceof ConfigError, String(error));
    return { message: error.message, exitCode: error.exitCode };
  }
  return assert.fail("no refusal");
}
