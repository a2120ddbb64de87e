// The command txn: reads comparisons, and the operations for success and failure, one per line.

import { badArguments, ExitCode, Failure } from "../../../admin/failure.ts";
import { parseInt64, quoted, unquoted } from "../../../admin/text/goText.ts";
import { LeaseId } from "../../../base/brand.ts";
import { emptyBytes, utf8Text } from "../../../base/bytes.ts";
import { parsed } from "../../../client/kv/results.ts";
import type { Tool } from "../../../commandLine/clientLine.ts";
import { decodeTxnResponse } from "../../../protocol/proto/decodeResponses.ts";
import { encodeTxnRequest } from "../../../protocol/proto/encodeRequests.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type RequestOp,
} from "../../../protocol/proto/kv.ts";
import { Writer } from "../../../protocol/proto/writer.ts";
import { command } from "../../command.ts";
import {
  type FlagTable,
  parseFlagValues,
  parseLine,
  UsageError,
  warnOfRepeated,
} from "../../flags/clientSyntax.ts";
import { splitWords, trimSpace } from "../../input/words.ts";
import { txnReport } from "../../output/keyValues.ts";
import { deleteRequest, delFlags, getFlags, getRequest, putFlags, putRequest } from "./kv.ts";

const flags = {
  interactive: { kind: "bool", short: "i", help: "prompt for the comparisons and requests" },
} as const satisfies FlagTable;

export const txn = command(flags, async ({ flags, words, io, ...call }) => {
  if (words.length > 0) throw badArguments("txn command does not accept argument");
  const cluster = await call.cluster();

  const readSection = async <T>(
    title: string,
    read: (line: string) => T | Promise<T>,
  ): Promise<T[]> => {
    if (flags.interactive) io.write(`${title}:\n`);
    const found: T[] = [];
    for (;;) {
      const line = await io.readLine();
      // Refuse an incomplete input, since a part of a transaction would have a different meaning.
      if (line?.endsWith("\n") !== true) throw invalid("EOF");
      if (trimSpace(line) === "") return found;
      found.push(await read(trimSpace(line)));
    }
  };

  const compare = await readSection("compares", parseCompare);
  const readOperation = (line: string) => parseOperation(line, call.tool, io.writeError);
  const success = await readSection("success requests (get, put, del)", readOperation);
  const failure = await readSection("failure requests (get, put, del)", readOperation);

  const message = encodeTxnRequest(new Writer(), { compare, success, failure });
  const bytes = await cluster.call("/etcdserverpb.KV/Txn", message);
  await call.print({
    ...txnReport(parsed(decodeTxnResponse(bytes)), call.globals()),
    encoded: { type: "etcdserverpb.TxnResponse", bytes },
  });
});

const invalid = (message: string): Failure => new Failure(message, ExitCode.invalidInput);

const results: Readonly<Record<string, number>> = {
  "=": CompareResult.equal,
  "!=": CompareResult.notEqual,
  ">": CompareResult.greater,
  "<": CompareResult.less,
};

const targets: Readonly<Record<string, keyof typeof CompareTarget>> = {
  ver: "version",
  version: "version",
  c: "create",
  create: "create",
  m: "mod",
  mod: "mod",
  val: "value",
  value: "value",
  lease: "lease",
};

/**
 * Parses a comparison: `mod("key") > "5"`
 * @throws {Failure}
 */
function parseCompare(line: string): Compare {
  const [, name, rest] = /^([^(]*)\((.*)$/s.exec(line) ?? [];
  if (name === undefined || rest === undefined) throw invalid(`malformed comparison: ${line}`);

  // The rest is `"key") operator "operand"`. Its later parts are optional for the error message.
  const [, key = "", operator = "", text = ""] =
    /^\s*("[^"\\]*(?:\\.[^"\\]*)*"|`[^`]*`)(?:\)(?:\s+([^\s"]\S*)(?:\s+("[^"\\]*(?:\\.[^"\\]*)*"|`[^`]*`))?)?)?/s.exec(
      rest,
    ) ?? [];
  const keyBytes = unquoted(key);
  const operandBytes = unquoted(text);
  if (keyBytes === undefined || operandBytes === undefined) {
    const got = `${name}(${quoted(keyBytes ?? emptyBytes)}) ${operator} ${quoted("")}`;
    throw invalid(`malformed comparison: ${line}; got ${got}`);
  }

  const target = Object.hasOwn(targets, name) ? targets[name] : undefined;
  if (target === undefined) {
    throw invalid(`malformed comparison: ${line} (unknown target ${name})`);
  }
  const result = Object.hasOwn(results, operator) ? results[operator] : undefined;
  if (result === undefined) {
    throw invalid(`malformed comparison: ${line} (unknown operator ${operator})`);
  }

  return {
    result,
    target: CompareTarget[target],
    key: keyBytes,
    rangeEnd: emptyBytes,
    operand: parseOperand(target, operandBytes, line),
  };
}

function parseOperand(
  target: keyof typeof CompareTarget,
  bytes: Uint8Array,
  line: string,
): Compare["operand"] {
  if (target === "value") return { kind: "value", value: bytes };
  const numberIn = (base: 10 | 16): bigint =>
    parseInt64(utf8Text(bytes), base, () => invalid(`invalid txn compare request: ${line}`));
  if (target === "lease") return { kind: "lease", value: LeaseId(numberIn(16)) };
  return { kind: target, value: Number(numberIn(10)) };
}

/**
 * Parses an operation: `put key "a value"`
 * @throws {Failure}
 */
async function parseOperation(
  line: string,
  tool: Tool,
  warn: (text: string) => void,
): Promise<RequestOp> {
  const [name = "", ...args] = splitWords(line);
  if (args.length === 0) throw invalid(`invalid txn compare request: ${line}`);

  const read = <Table extends FlagTable>(table: Table) => {
    const operation = parseLine(args, table);
    warnOfRepeated(operation, warn);
    return { values: parseFlagValues(table, operation.given), words: operation.words };
  };

  try {
    if (name === "get") {
      const { values, words } = read(getFlags);
      return { kind: "range", request: getRequest(values, words) };
    }
    if (name === "put") {
      const { values, words } = read(putFlags);
      return { kind: "put", request: await putRequest(values, words, noInput()) };
    }
    if (name === "del") {
      const { values, words } = read(delFlags);
      return { kind: "deleteRange", request: deleteRequest(values, words, tool) };
    }
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
  }
  throw invalid(`invalid txn request: ${line}`);
}

/** An empty input, since the next lines are not the value. */
async function* noInput(): AsyncGenerator<Uint8Array> {}
