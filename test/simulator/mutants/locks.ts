// Defects that remove the key of a lock's holder, leave that of a failed call, or starve a call.
// Ordinary seeds must find those that have no focus.
import { lostReleases, queuedReleases, shortWaits } from "./lockFocuses.ts";
import type { Mutant, Patch } from "./mutant.ts";

const trap = "own";
const file = "src/api/locks/waiter.ts";
const claim = "src/api/locks/claim.ts";
const claims = "src/api/locks/claims.ts";

/**
 * On members with this role, a call that may have overtaken a release accepts the key that it
 * finds.
 */
const ignoresReleases = (role: string): Patch => ({
  file,
  find: "if (earlier !== undefined && !earlier.haveSucceeded) {",
  replace: `const row = this.#queue.reader.readRow(claim.key);
    if (row && earlier?.haveSucceeded === false && this.#queue.member.status().role === "${role}") {
      claim.onClaimed(claim.tag, rowModRevision(row));
      claim.onAcquired();
      this.#takePlace(claim, rowCreateRevision(row), revision);
    } else if (earlier !== undefined && !earlier.haveSucceeded) {`,
});

/** The transactions with which lock clients release a lock would reveal the mutant too. */
const onlyUnlock: Patch = {
  file: "src/simulator/clients/lockClient.ts",
  find: `random.oneIn(4) ? "txn" : "unlock"`,
  replace: `random.oneIn(4) ? "unlock" : "unlock"`,
};

export const lockMutants: readonly Mutant[] = [
  {
    name: "a cancelled lock call deletes the key of its repetition on the same member",
    trap,
    file: claim,
    find: "    this.#allowsAcquisition = false;\n    const row",
    replace: "    const row",
  },
  {
    name: "a cancelled lock call deletes the key of its repetition on another member",
    trap,
    file: claims,
    find: "[isUnchanged(key, row ? rowModRevision(row) : 0)];",
    replace: "[isCreated({ key, createRevision: row ? rowCreateRevision(row) : 0 })];",
  },
  {
    name: "a lock call overtakes its connection's release in the write queue",
    trap,
    ...ignoresReleases("leader"),
    focus: queuedReleases,
    also: [
      onlyUnlock,
      {
        file: "src/member/turn/writeQueue.ts",
        find: "else if (completion.call === undefined)",
        replace: `else if (completion.call === undefined || (kind === 3 && completion.call.address?.startsWith("lock")))`,
      },
    ],
  },
  {
    name: "a lock call overtakes its connection's release in a lost batch",
    trap,
    ...ignoresReleases("follower"),
    focus: lostReleases,
    also: onlyUnlock,
  },
  {
    name: "a lock call overtakes its connection's transaction with long compares",
    trap,
    file: "src/protocol/methods.ts",
    find: `KV/Txn": { access: "handler", effect: "writeKeys", removesKeys: true,`,
    replace: `KV/Txn": { access: "handler", effect: "writeKeys",`,
  },
  {
    name: "a lock is granted although a later call can still delete its key",
    trap,
    file: claim,
    find: "this.#allowsAcquisition &&= !isWaiting();",
    replace: "",
    focus: shortWaits,
  },
  {
    name: "a cancelled lock call deletes a key that another call already holds",
    trap,
    file: claim,
    find: "wasDeletable || isWaiting();",
    replace: "true;",
  },
  {
    name: "a waiter leaves its key behind if the key was written",
    trap,
    file: claims,
    find: "else if (isExact || tag !== undefined)",
    replace: "else",
  },
  {
    name: "a waiter starves while its key is written",
    trap,
    file,
    find: "this.#conflicts < exactAttemptsMax",
    replace: "true",
  },
  {
    name: "a waiter leaves its key behind when its member stops",
    trap,
    file: claims,
    find: "for (const call of [...this.calls]) call.stop();",
    replace: "this.calls.clear();",
  },
];
