// Writes a type as its declaration does, but only with names that a reader can look up.
import type { Node } from "typescript/ast";
import {
  type Checker,
  NodeBuilderFlags,
  SymbolFlags,
  type Symbol as TsSymbol,
  type Type,
} from "typescript/sync";

/** Types that only guide the compiler's inference, with what they mean to a caller. */
const simplifications: readonly (readonly [RegExp, string])[] = [
  [/\breadonly /g, ""],
  [/\bReadonly<(Record<.*>)>/g, "$1"],
  [/<ArrayBufferLike>/g, ""],
  [/\bCompare\b/g, "Condition"],
  [/\bRequestOp\b|\bOp<"\w+">/g, "Operation"],
  [/\bLeaseId\b/g, "bigint"],
  [/\bWith<this, .*>/g, "Txn"],
  [/\bResultOf<this>/g, "TxnResult"],
  [/\bExclude<R, Falsy>/g, "R"],
  [/(AsyncGenerator<\w+), void>/g, "$1>"],
  [/ \| LegacyFaultName\b/g, ""],
];

export function simplify(type: string): string {
  let text = type;
  for (const [pattern, replacement] of simplifications) text = text.replace(pattern, replacement);
  return text;
}

/** @returns the identifiers in the text of a type that begin with a capital letter. */
export const listTypeNames = (type: string): string[] => [
  ...new Set(type.replaceAll(/"[^"]*"/g, "").match(/\b[A-Z]\w*/g)),
];

export class TypeWriter {
  readonly #checker: Checker;
  readonly #publicNames: ReadonlySet<string>;

  constructor(checker: Checker, publicNames: ReadonlySet<string>) {
    this.#checker = checker;
    this.#publicNames = publicNames;
  }

  /** Replaces each name that the package does not export by its definition. */
  writeAnnotation(annotation: Node): string {
    const source = annotation.getText().replaceAll(/\/\*\*.*?\*\//gs, "");
    if (/\b(keyof|typeof)\b|\w\["/.test(simplify(source))) {
      return this.writeType(this.#checker.getTypeAtLocation(annotation));
    }

    let text = simplify(source.replaceAll(/\s+/g, " ").replace(/^\| /, ""));
    for (const name of listTypeNames(text)) {
      const symbol = this.#findPrivateType(name, annotation);
      if (symbol === undefined) continue;
      const definition = this.writeType(this.#checker.getDeclaredTypeOfSymbol(symbol));
      text = text.replaceAll(new RegExp(`\\b${name}\\b`, "g"), definition);
    }
    return text;
  }

  writeType(type: Type | undefined): string {
    if (type === undefined) throw new Error("the type checker has returned no type");
    const flags = NodeBuilderFlags.NoTruncation | NodeBuilderFlags.InTypeAlias;
    return simplify(this.#checker.typeToString(type, undefined, flags));
  }

  #findPrivateType(name: string, location: Node): TsSymbol | undefined {
    if (this.#publicNames.has(name)) return undefined;

    const found = this.#checker.resolveName(name, SymbolFlags.Type | SymbolFlags.Alias, location);
    if (found === undefined || found.flags & SymbolFlags.TypeParameter) return undefined;
    const symbol = found.flags & SymbolFlags.Alias ? this.#checker.getAliasedSymbol(found) : found;
    return isExternal(symbol) ? undefined : symbol;
  }
}

/** Whether TypeScript's library or Node declares the symbol. */
export const isExternal = (symbol: TsSymbol): boolean =>
  symbol.declarations.some(({ path }) => path.endsWith(".d.ts"));
