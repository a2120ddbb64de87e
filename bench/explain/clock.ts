/** Reads the clock that V8's profiles and all threads and processes of this machine share. */
export const monotonicMs = (): number => Number(process.hrtime.bigint()) / 1e6;
