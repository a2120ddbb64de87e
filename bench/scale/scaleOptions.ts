// Options of the scale-* commands.
export interface ScaleOptions {
  /** Of what is measured. */
  readonly count: number;
  /** Concurrent puts. */
  readonly clients: number;
  /** Of what is measured, before anything is. */
  readonly warmup: number;
  /** For which puts are counted. */
  readonly ms: number;
}
