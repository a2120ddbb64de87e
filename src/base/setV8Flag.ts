// Changes a flag of V8 while the process runs.

/** Has no effect under `node --freeze-flags-after-init`, where V8 would abort the process. */
export function setV8Flag(flag: string): void {
  const isFrozen = process.execArgv.some((arg) => /^--?freeze.flags.after.init$/.test(arg));
  if (!isFrozen) process.getBuiltinModule("node:v8").setFlagsFromString(flag);
}
