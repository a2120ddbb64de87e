// biome-ignore-all lint/performance/noBarrelFile: this is an entry point of the package.
// The package's exports for programs that only connect: no server and no native code.
export { type ConnectOptions, connect } from "./client/connect.ts";
export { connectFromEnv } from "./client/connectFromEnv.ts";
export type { TlsFileOptions, TlsOptions } from "./client/connection/tlsOptions.ts";
export type {
  KeyUsageEntry,
  UsageEntry,
  UsageOptions,
  UsageResult,
  UsageTotal,
} from "./client/kv/usage.ts";
export * from "./client/publicApi.ts";
export { connectFromDirectory } from "./setup/credentials/connect.ts";
