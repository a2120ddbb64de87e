// Defects in permission checks.
import type { Mutant } from "./mutant.ts";

/** Enables user clients. Lease clients do not authenticate, so they are off. */
const focus = { features: { userClients: 3 }, load: { leaseClients: 0 } } as const;

export const permissionMutants: readonly Mutant[] = [
  {
    name: "permission checks miss the latest change",
    trap: "own",
    file: "src/state/auth/authState.ts",
    find: `    this.#rights.clear();\n`,
    replace: ``,
    focus,
  },
  {
    name: "a request is authorized against later users and roles",
    trap: "own",
    file: "src/state/auth/access.ts",
    find: `const isOld = authRevision !== undefined && authRevision < this.#state().revision;`,
    replace: `const isOld = false;`,
    focus,
  },
  {
    name: "a watch continues after its permission is revoked",
    trap: "own",
    file: "src/member/watchDelivery.ts",
    find: `    this.hub.reauthorize();\n`,
    replace: ``,
    focus,
  },
];
