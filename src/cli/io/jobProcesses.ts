// Finds the processes of a job: its first process, those in the session of `lock` that have its
// variables, and their descendants. A daemon starts its own session, and its parent exits.

import { type ListedProcess, listProcesses, readVariables } from "./processList.ts";
import { terminateTrees } from "./processTree.ts";

export interface JobMarks {
  /** NAME=VALUE entries in Latin-1, which only the job's processes have. */
  readonly variables: readonly string[];
  readonly sessionId: number | undefined;
}

/** The start is unknown if the system lists no processes. */
export interface FirstProcess {
  readonly pid: number;
  readonly start?: number | undefined;
}

/** A later process can have the same PID. */
export const identityOf = ({ pid, start }: FirstProcess): string => `${pid} ${start}`;

export class JobProcesses {
  readonly #marks: JobMarks;
  readonly #first: FirstProcess | undefined;
  /** The identities of the job's processes when they were last listed. */
  #known: ReadonlySet<string>;

  constructor(marks: JobMarks, first: FirstProcess | undefined) {
    this.#marks = marks;
    this.#first = first;
    this.#known = new Set(first && [identityOf(first)]);
  }

  /**
   * Remembers the job's living processes.
   * @param isOrphan selects further ones.
   * @returns those whose parents are not among them.
   */
  findRoots(
    all: readonly ListedProcess[] = listProcesses(),
    isOrphan: (listed: ListedProcess) => boolean = () => false,
  ): readonly ListedProcess[] {
    const isOwn = (listed: ListedProcess): boolean => {
      if (this.#known.has(identityOf(listed))) return true;
      if (listed.pid === process.pid || listed.start < (this.#first?.start ?? 0)) return false;
      return this.#isMarked(listed) || isOrphan(listed);
    };

    const children = Map.groupBy(all, ({ parentPid }) => parentPid);
    const own = new Set(all.filter(isOwn));
    for (const { pid } of own) {
      for (const child of children.get(pid) ?? []) own.add(child);
    }

    // Zombies remain for ever if `lock` is the first process of a container.
    const living = [...own].filter(({ isZombie }) => !isZombie);
    this.#known = new Set(living.map(identityOf));
    const pids = new Set(living.map(({ pid }) => pid));
    return living.filter(({ parentPid }) => !pids.has(parentPid));
  }

  /** Sends SIGTERM to each of them. */
  terminate(): void {
    const first = this.#first;
    const all = listProcesses();
    const isUnlisted = first !== undefined && (first.start === undefined || all.length === 0);
    const roots = isUnlisted ? [first] : this.findRoots(all);
    terminateTrees(roots.map(({ pid }) => pid));
  }

  #isMarked({ pid, sessionId }: ListedProcess): boolean {
    if (sessionId === undefined || sessionId !== this.#marks.sessionId) return false;
    const entries = readVariables(pid);
    return this.#marks.variables.every((entry) => entries.includes(entry));
  }
}
