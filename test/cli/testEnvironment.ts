// Runs a command in the test's own process and captures its output.
import { bytesOf } from "../../src/cli/byteStrings.ts";
import type { CommandIo } from "../../src/cli/environment.ts";
import { execute } from "../../src/cli/execute.ts";
import { LineReader } from "../../src/cli/lineReader.ts";
import { run } from "../../src/cli/run.ts";
import type { EtcdctlResponse } from "../support/etcdctl.ts";

export interface OwnCall {
  /** Default: the name under which it behaves like etcd's own. */
  readonly tool?: "etcdctl" | "quorlet";
  readonly args: readonly string[];
  readonly input?: string;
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
  environment = {},
  onWrite,
  onError,
  onExecute,
  interrupted = new AbortController().signal,
}: OwnCall): Promise<EtcdctlResponse> {
  const stdout: Buffer[] = [];
  let stderr = "";
  async function* bytes(): AsyncGenerator<Uint8Array> {
    if (input !== "") yield bytesOf(input);
  }
  const lines = new LineReader(bytes());
  const code = await run(
    { tool, args },
    {
      environment,
      input: bytes(),
      isTerminal: false,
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
      execute: (command, variables) =>
        onExecute?.(command, variables) ??
        execute(command, {
          environment: { ...process.env, ...variables },
          onOutput: (chunk) => void stdout.push(Buffer.from(chunk)),
        }),
      interrupted: () => interrupted,
    },
  );
  return { code, stdout: Buffer.concat(stdout).toString("utf8"), stderr };
}
