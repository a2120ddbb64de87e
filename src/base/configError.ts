/** An error for invalid settings. The message is one line for the user. */
export class ConfigError extends Error {
  override readonly name = "ConfigError";
  /** As in etcd: 2 for unknown flags, 1 for invalid values. */
  readonly exitCode: number;

  constructor(message: string, options: { readonly exitCode?: number } = {}) {
    super(message);
    this.exitCode = options.exitCode ?? 1;
  }
}
