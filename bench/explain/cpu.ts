// Sums V8's profiles by module, by function and by call stack.
import type { Profiler } from "node:inspector";
import type { CpuBreakdown, FlameNode, FunctionCost } from "./explanation.ts";
import type { SourceFiles } from "./sourceFiles.ts";
import type { ThreadProfile } from "./threadProfiler.ts";

/** Smaller parts of the total are left out, which keeps a result below about 100 kB. */
const functionShareMin = 0.0002;
const flameShareMin = 0.002;
/** Native functions in which a member's thread may wait for the disk. */
const blockingCalls = /^f(data)?sync$/;

/** V8's names for time outside of any function. */
const specialNames: Readonly<Record<string, string>> = {
  "(garbage collector)": "garbage collection",
  "(program)": "event loop and native code",
};

interface Frame {
  readonly name: string;
  readonly file: string;
}

interface Stack {
  /** Outermost first. */
  readonly frames: readonly Frame[];
  readonly samples: number;
  readonly us: number;
}

export function cpuBreakdown(
  threads: readonly ThreadProfile[],
  operations: number,
  sources: Pick<SourceFiles, "fileAt">,
): Omit<CpuBreakdown, "files"> | undefined {
  const modules = new Map<string, number>();
  const functions = new Map<string, [name: string, file: string, us: number]>();
  const root = newNode({ name: "all members", file: "" });
  let samples = 0;
  for (const thread of threads)
    for (const stack of stacksOf(thread, sources)) {
      const us = stack.us / operations;
      const { name, file } = ownerOf(stack.frames);
      const module = file === "" ? name : moduleOf(file);
      modules.set(module, (modules.get(module) ?? 0) + us);
      const cost = functions.get(`${name} ${file}`) ?? [name, file, 0];
      cost[2] += us;
      functions.set(`${name} ${file}`, cost);
      addStack(root, [{ name: thread.name, file: "" }, ...stack.frames], us);
      samples += stack.samples;
    }
  if (samples === 0 || operations === 0) return undefined;
  return {
    totalUs: root.us,
    sampleUs: root.us / samples,
    modules: [...modules].sort(([, a], [, b]) => b - a).map(([name, us]) => [name, rounded(us)]),
    functions: [...functions.values()]
      .filter(([, , us]) => us >= functionShareMin * root.us)
      .sort(([, , a], [, , b]) => b - a)
      .map(([name, file, us]): FunctionCost => [name, file, rounded(us)]),
    flameGraph: pruned(root, flameShareMin * root.us),
  };
}

/** For example "state/mvcc", "ws" or "Node.js". */
export function moduleOf(file: string): string {
  if (file.startsWith("node:")) return "Node.js";
  const [, name] = /^node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file) ?? [];
  return name ?? (file.split("/").slice(0, -1).slice(0, 2).join("/") || file);
}

/**
 * The profiler samples by the clock, also while a thread is blocked in a sync or waits for a processor. If
 * the thread's CPU time is known, the blocked time is deducted from the syncs, and the rest is scaled to it.
 */
function stacksOf(
  { profile, cpuMs, runQueueMs = 0 }: ThreadProfile,
  sources: Pick<SourceFiles, "fileAt">,
): readonly Stack[] {
  const { nodes, samples = [], startTime, endTime } = profile;
  const counts = new Map<number, number>();
  for (const id of samples) counts.set(id, (counts.get(id) ?? 0) + 1);
  const sampleUs = (endTime - startTime) / samples.length;
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const stacks: Stack[] = [];
  const visit = ({ id, callFrame, children = [] }: Profiler.ProfileNode, outer: Frame[]): void => {
    const { functionName, url, lineNumber, columnNumber } = callFrame;
    if (functionName === "(idle)") return;
    const name = specialNames[functionName] ?? (functionName || "(anonymous)");
    const frame = { name, file: sources.fileAt(url, lineNumber, columnNumber) };
    const frames = functionName === "(root)" ? [] : [...outer, frame];
    const count = counts.get(id) ?? 0;
    if (count > 0 && frames.length > 0)
      stacks.push({ frames, samples: count, us: count * sampleUs });
    for (const child of children.flatMap((childId) => byId.get(childId) ?? []))
      visit(child, frames);
  };
  if (nodes[0] !== undefined) visit(nodes[0], []);
  if (cpuMs === undefined) return stacks;
  const isSync = ({ frames }: Stack): boolean => blockingCalls.test(frames.at(-1)?.name ?? "");
  const sumUs = (some: readonly Stack[]): number => some.reduce((sum, { us }) => sum + us, 0);
  const [activeUs, syncUs] = [sumUs(stacks), sumUs(stacks.filter(isSync))];
  const blockedUs = Math.min(syncUs, Math.max(0, activeUs - 1000 * (cpuMs + runQueueMs)));
  const scale = (1000 * cpuMs) / Math.max(1, activeUs - blockedUs);
  return stacks.map((stack) => ({
    ...stack,
    us: scale * stack.us * (isSync(stack) ? 1 - blockedUs / syncUs : 1),
  }));
}

/**
 * The function that a sample counts for. Time in Node or in native code counts for the innermost caller
 * outside of them, under a name such as "flush > writev".
 */
function ownerOf(frames: readonly Frame[]): Frame {
  // Observers decode a request a second time, which must not count for the request path's decoder.
  const observer = frames.find(({ file }) => file === "server/api/requestSummary.ts");
  if (observer !== undefined) return observer;
  const at = frames.findLastIndex(({ file }) => file !== "" && !file.startsWith("node:"));
  const [caller, callee] = [frames[at], frames[at + 1]];
  if (caller !== undefined)
    return callee === undefined ? caller : { ...caller, name: `${caller.name} > ${callee.name}` };
  return frames.findLast(({ file }) => file !== "") ?? frames.at(-1) ?? { name: "", file: "" };
}

interface GrowingNode extends Frame {
  us: number;
  readonly children: Map<string, GrowingNode>;
}

const newNode = (frame: Frame): GrowingNode => ({ ...frame, us: 0, children: new Map() });

function addStack(root: GrowingNode, frames: readonly Frame[], us: number): void {
  let node = root;
  node.us += us;
  for (const frame of frames) {
    const key = `${frame.name} ${frame.file}`;
    const child = node.children.get(key) ?? newNode(frame);
    node.children.set(key, child);
    node = child;
    node.us += us;
  }
}

function pruned({ name, file, us, children }: GrowingNode, usMin: number): FlameNode {
  const kept = [...children.values()].filter((child) => child.us >= usMin);
  return { name, file, us: rounded(us), children: kept.map((child) => pruned(child, usMin)) };
}

const rounded = (us: number): number => Number(us.toPrecision(4));
