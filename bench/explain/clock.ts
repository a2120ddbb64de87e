/**
 * Milliseconds of the clock that all threads and processes of this machine share, as do V8's
 * profiles.
 */
export const monotonicMs = (): number => Number(process.hrtime.bigint()) / 1e6;
