// A flag that takes one value, but is given several. As in etcd, the last one is used, because
// scripts append flags to override earlier ones.

/** The values are left out, since they may be secrets. */
export const repeatedFlagWarning = (name: string): string =>
  `--${name} is given more than once; only its last value is used`;
