// Runs a command in the test's own process and captures its output.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { stringToBytes } from "../../src/admin/text/byteStrings.ts";
import type { CommandIo } from "../../src/cli/io/environment.ts";
import { execute } from "../../src/cli/io/execute.ts";
import { LineReader } from "../../src/cli/io/lineReader.ts";
import { run } from "../../src/cli/program/run.ts";
import type { EtcdctlResponse } from "../support/clients/etcdctl.ts";

export interface OwnCall {
  /** Default: the name under which it behaves like etcd's own. */
  readonly tool?: "etcdctl" | "etcdutl" | "quorlet";
  readonly args: readonly string[];
  readonly input?: string;
  readonly isTerminal?: boolean;
  readonly environment?: Readonly<Record<string, string>>;
  /** Called before each output. */
  readonly onWrite?: (output: string | Uint8Array) => void;
  /** Called after each error or warning. */
  readonly onError?: () => void;
  /** Replaces the programs that the command runs. */
  readonly onExecute?: CommandIo["execute"];
  readonly interrupted?: AbortSignal;
}

export async function ownCtl({
  tool = "etcdctl",
  args,
  input = "",
  isTerminal = false,
  environment = {},
  onWrite,
  onError,
  onExecute,
  interrupted = new AbortController().signal,
}: OwnCall): Promise<EtcdctlResponse> {
  const stdout: Buffer[] = [];
  let stderr = "";
  async function* bytes(): AsyncGenerator<Uint8Array> {
    if (input !== "") yield stringToBytes(input);
  }
  const lines = new LineReader(bytes());
  const code = await run(
    { tool, args },
    {
      environment: { ...loginTimeout(args), ...environment },
      input: bytes(),
      isTerminal,
      write: (output) => {
        onWrite?.(output);
        stdout.push(Buffer.from(output));
      },
      writeError: (text) => {
        stderr += `${text}\n`;
        onError?.();
      },
      readLine: () => lines.next(),
      promptSecret: async (prompt) => {
        stdout.push(Buffer.from(`${prompt}\n`));
        return (await lines.next())?.replace(/\n$/, "");
      },
      onKey: () => () => {},
      execute: (command, variables, stop, job) =>
        onExecute?.(command, variables, stop, job) ??
        execute(command, {
          environment: { ...process.env, ...variables },
          stop,
          onOutput: (chunk) => void stdout.push(Buffer.from(chunk)),
        }),
      interrupted: () => interrupted,
    },
  );
  return { code, stdout: Buffer.concat(stdout).toString("utf8"), stderr };
}

/** On a busy machine, a login can take longer than the default dial timeout of two seconds. */
function loginTimeout(args: readonly string[]): Readonly<Record<string, string>> {
  const hasFlag = (name: string): boolean => args.some((word) => word.split("=")[0] === name);
  return hasFlag("--user") && !hasFlag("--dial-timeout") ? { ETCDCTL_DIAL_TIMEOUT: "60s" } : {};
}

/**
 * Runs a command that was printed for the user, with the words that a shell reads.
 * @returns its output.
 */
export async function runPrinted(line: string | undefined): Promise<string> {
  assert.ok(line, "no command was printed");
  const words = execFileSync("sh", ["-c", `printf '%s\\0' ${line}`], { encoding: "utf8" });
  const [program, ...args] = words.split("\0").slice(0, -1);
  assert.equal(program, "quorlet");
  const environment = { ETCDCTL_COMMAND_TIMEOUT: "60s" };
  const { code, stdout, stderr } = await ownCtl({ tool: "quorlet", args, environment });
  assert.equal(code, 0, `${line}: ${stderr}`);
  return stdout;
}
