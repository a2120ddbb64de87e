// npm only warns about `engines`, and an operator may upgrade Quorlet without Node.

type Versions = Readonly<Record<string, string | undefined>>;

/** @returns an error message if this Node is not supported. */
export function checkNodeVersion({ node = "", bun, deno }: Versions): string | undefined {
  if (bun !== undefined || deno !== undefined) return undefined;

  const [major = 0, minor = 0] = node.split(".").map(Number);
  if (major > 26 || (major === 26 && minor >= 13)) return undefined;
  return `Quorlet requires Node 26.13 or later, but this is Node ${node}: upgrade Node`;
}
