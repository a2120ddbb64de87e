// The number of this release of Quorlet.
import { createRequire } from "node:module";

export const release = (): string => createRequire(import.meta.url)("quorlet/package.json").version;
