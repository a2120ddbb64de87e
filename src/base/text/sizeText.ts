// Formats sizes for people. Output for programs has plain numbers of bytes.

const unitNames = {
  1024: ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"],
  1000: ["B", "kB", "MB", "GB", "TB", "PB", "EB"],
} as const;

/**
 * Formats a size with at least two digits, rounded as etcdctl does: 20 KiB, 1.2 MiB.
 * @param base 1000 only in output that must equal etcdctl's, or beside a size in such units.
 */
export function sizeText(bytes: number, base: 1024 | 1000 = 1024): string {
  if (bytes < 10) return `${Math.round(bytes)} B`;

  const names = unitNames[base];
  const power = names.findLastIndex((_, at) => bytes >= base ** at);
  const value = Math.floor((bytes / base ** power) * 10 + 0.5) / 10;
  return `${value < 10 ? value.toFixed(1) : halfToEven(value)} ${names[power]}`;
}

const halfToEven = (value: number): number =>
  value % 2 === 0.5 ? Math.floor(value) : Math.round(value);
