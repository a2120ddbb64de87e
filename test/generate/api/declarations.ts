// Reads the public declarations of the package. TypeScript's type checker resolves inherited
// members and types such as `Omit` in the same way as a user's editor.
import { type Node, SyntaxKind } from "typescript/ast";
import {
  type Checker,
  type Project,
  SignatureKind,
  SymbolFlags,
  type Signature as TsSignature,
  type Symbol as TsSymbol,
  type Type,
} from "typescript/sync";
import { type DocComment, hasTag, readDocComment } from "./docComment.ts";
import { type Export, listExports, withProject } from "./entryPoints.ts";
import { isExternal, simplify, TypeWriter } from "./typeText.ts";

/** An option, or a property of a result or an object. */
export interface Field {
  readonly name: string;
  /** Identifies the declaration, which several methods may share. */
  readonly id: string;
  readonly type: string;
  readonly isOptional: boolean;
  readonly doc: DocComment;
  /** The fields of a nested object whose type the package does not export. */
  readonly fields: readonly Field[];
}

export interface Callable {
  readonly name: string;
  readonly isStatic: boolean;
  readonly doc: DocComment;
  /** The parameters and the result of each overload, such as `(key: Bytes): void`. */
  readonly signatures: readonly string[];
  /** The name of the parameter that takes the options, with its fields. */
  readonly options: readonly (readonly [parameter: string, fields: readonly Field[]])[];
}

export interface Declaration {
  readonly name: string;
  /** The first entry point that exports it. */
  readonly entry: string;
  readonly file: string;
  readonly kind: "function" | "class" | "type" | "constant";
  readonly doc: DocComment;
  /** The source text of a type that is no object type, such as a union. */
  readonly definition: string | undefined;
  readonly fields: readonly Field[];
  /** The methods, or the function itself. */
  readonly callables: readonly Callable[];
  /** The methods that have a symbol as their name, such as `asyncDispose`, by that name. */
  readonly protocols: ReadonlyMap<string, DocComment>;
}

/** The properties of syntax nodes that only some kinds have. */
interface Parts extends Node {
  readonly name?: Node;
  readonly type?: Node;
  readonly initializer?: Node;
  readonly questionToken?: Node;
  readonly dotDotDotToken?: Node;
  readonly typeParameters?: readonly Parts[];
  readonly parameters?: readonly Parts[];
}

/** The names of the parameters that take an object with options. */
const optionParameters: readonly string[] = ["limits", "options", "given"];
/** The library or another one builds the values of these types, so their members are omitted. */
const opaqueTypes: readonly string[] = ["Condition", "Operation", "TestContext", "Tracer", "Span"];

export function readDeclarations(): Declaration[] {
  return withProject((project) => {
    const exports = listExports(project);
    const reader = new DeclarationReader(project, exports);
    const symbols = new Set(exports.map(({ symbol }) => symbol));
    return [...symbols].map((symbol) => reader.read(symbol));
  });
}

class DeclarationReader {
  readonly #checker: Checker;
  readonly #exports: readonly Export[];
  readonly #types: TypeWriter;

  constructor({ checker }: Project, exports: readonly Export[]) {
    this.#checker = checker;
    this.#exports = exports;
    this.#types = new TypeWriter(checker, new Set(exports.map(({ name }) => name)));
  }

  read(symbol: TsSymbol): Declaration {
    const exports = this.#exports.filter((exported) => exported.symbol === symbol);
    const { name, entry } =
      exports.find(({ name }) => name === symbol.name) ?? (exports[0] as Export);
    const file = symbol.declarations[0]?.path ?? "";
    const common = { name, entry, file, doc: readDoc(symbol), definition: undefined };
    const empty = { fields: [], callables: [], protocols: new Map() };

    if (symbol.flags & SymbolFlags.Function) {
      return { ...common, ...empty, kind: "function", callables: [this.#readCallable(symbol)] };
    }
    if (symbol.flags & SymbolFlags.Variable) {
      const members = this.#readMembers(this.#checker.getTypeOfSymbol(symbol));
      return { ...common, ...members, kind: "constant" };
    }
    if (opaqueTypes.includes(name)) return { ...common, ...empty, kind: "type" };

    const type = this.#checker.getDeclaredTypeOfSymbol(symbol);
    if (!isObject(type)) return { ...common, ...empty, kind: "type", ...this.#readAlias(symbol) };

    const members = this.#readMembers(type);
    if (!(symbol.flags & SymbolFlags.Class)) return { ...common, ...members, kind: "type" };
    // Programs do not create errors.
    if (name.endsWith("Error")) return { ...common, ...members, kind: "class" };

    const statics = this.#readMembers(this.#checker.getTypeOfSymbol(symbol)).callables;
    const callables = [...statics.map((one) => ({ ...one, isStatic: true })), ...members.callables];
    return { ...common, ...members, callables, kind: "class" };
  }

  /** For `keyof typeof table`, the fields are the entries of the table with their comments. */
  #readAlias(symbol: TsSymbol): Pick<Declaration, "definition"> & Partial<Declaration> {
    const node = nodeOf(symbol);
    const source = node.type?.getText() ?? "";
    const tableName = /^keyof typeof (\w+)$/.exec(source)?.[1];
    const table = tableName && this.#checker.resolveName(tableName, SymbolFlags.Value, node);
    if (table) {
      const entries = this.#listProperties(this.#checker.getTypeOfSymbol(table));
      const fields = entries.map((entry) => ({ ...readFieldName(entry), type: "", fields: [] }));
      return { definition: undefined, fields };
    }

    if (source.includes("|")) {
      return { definition: simplify(node.getText().replace("export ", "")) };
    }

    const members = this.#types.writeType(this.#checker.getDeclaredTypeOfSymbol(symbol));
    return { definition: `type ${symbol.name} =\n  | ${members.replaceAll(" | ", "\n  | ")};` };
  }

  #readMembers(type: Type | undefined): Pick<Declaration, "fields" | "callables" | "protocols"> {
    const members = this.#listProperties(type).filter((member) => !isExternal(member));
    const protocols = new Map<string, DocComment>();
    for (const member of type ? this.#checker.getPropertiesOfType(type) : []) {
      const name = /^__@(\w+)/.exec(member.escapedName as string)?.[1];
      if (name !== undefined) protocols.set(name, isExternal(member) ? noDoc : readDoc(member));
    }

    return {
      fields: members.filter((one) => !this.#isMethod(one)).map((one) => this.#readField([one])),
      callables: members.filter((one) => this.#isMethod(one)).map((one) => this.#readCallable(one)),
      protocols,
    };
  }

  /** A property with the type of a function, such as the option `onError`, is no method. */
  #isMethod(member: TsSymbol): boolean {
    if (member.flags & SymbolFlags.Method) return true;
    return nodeOf(member).kind === SyntaxKind.PropertyAssignment && this.#isFunction(member);
  }

  #readCallable(symbol: TsSymbol): Callable {
    const overloads = this.#listSignatures(symbol);
    const parameters = overloads.flatMap((overload) => overload.getParameters());
    const options = optionParameters.flatMap((name) => {
      const given = parameters.filter((parameter) => parameter.name === name);
      const fields = this.#readFields(given.flatMap((one) => this.#listAlternatives(one)));
      return fields.length > 0 ? [[publicParameterName(name), fields] as const] : [];
    });

    const signatures = overloads.map((overload) => this.#writeSignature(overload));
    const name = nodeOf(symbol).name?.getText() ?? symbol.name;
    return { name, isStatic: false, doc: readDoc(symbol), signatures, options };
  }

  #writeSignature(signature: TsSignature): string {
    const node = signature.declaration?.resolve() as Parts;
    const parameters = (node.parameters ?? []).map((parameter) => this.#writeParameter(parameter));
    const result = node.type
      ? this.#types.writeAnnotation(node.type)
      : this.#types.writeType(this.#checker.getReturnTypeOfSignature(signature));
    return `(${parameters.join(", ")}): ${result}`;
  }

  #writeParameter(parameter: Parts): string {
    const name = parameter.name?.getText() ?? "";
    const mark = parameter.questionToken || parameter.initializer ? "?" : "";
    if (optionParameters.includes(name)) return publicParameterName(name) + mark;

    const type = parameter.type
      ? this.#types.writeAnnotation(parameter.type)
      : this.#types.writeType(this.#checker.getTypeAtLocation(parameter));
    const shownName = name.startsWith("{") ? type.toLowerCase() : name;
    return `${parameter.dotDotDotToken ? "..." : ""}${shownName}${mark}: ${type}`;
  }

  /** Merges the properties of alternative types. */
  #readFields(types: readonly Type[]): Field[] {
    const properties = types.flatMap((type) => this.#listProperties(type));
    return [...new Set(properties.map(({ name }) => name))].map((name) => {
      const symbols = properties.filter((property) => property.name === name);
      const field = this.#readField(symbols);
      return { ...field, isOptional: field.isOptional || symbols.length < types.length };
    });
  }

  /** @param symbols the property in each alternative type that has it. */
  #readField(symbols: readonly TsSymbol[]): Field {
    const described = symbols.find((one) => readDoc(one).text !== "") ?? (symbols[0] as TsSymbol);
    const isOptional = symbols.some(({ flags }) => flags & SymbolFlags.Optional);
    const alternatives = symbols.flatMap((symbol) => this.#listAlternatives(symbol));

    const groups = alternatives.filter((type) => this.#isGroup(type));
    const recordValues = groups
      .flatMap((type) => this.#checker.getIndexInfosOfType(type))
      .map(({ valueType }) => valueType);
    const fields = this.#readFields(groups);
    const common = { ...readFieldName(described), isOptional };
    if (fields.length === 0) {
      const entryFields = this.#readFields(recordValues.filter(isObject));
      return { ...common, type: this.#writeFieldType(symbols), fields: entryFields };
    }

    const others = alternatives.filter((type) => !groups.includes(type));
    const texts = [...others.map((type) => this.#types.writeType(type)), "object"];
    return { ...common, type: texts.join(" | "), fields };
  }

  #writeFieldType(symbols: readonly TsSymbol[]): string {
    const isOptional = symbols.some(({ flags }) => flags & SymbolFlags.Optional);
    const texts = symbols.map((symbol) => {
      const { type } = nodeOf(symbol);
      if (type === undefined) return this.#types.writeType(this.#checker.getTypeOfSymbol(symbol));

      const text = this.#types.writeAnnotation(type);
      if (!isOptional) return text;
      // A function type needs its parentheses only beside `undefined`.
      return text.replace(/^\((\(.*)\) \| undefined$/, "$1").replace(/ \| undefined$/, "");
    });
    return [...new Set(texts)].filter((text) => text !== "undefined").join(" | ");
  }

  /** Whether the type holds nested fields that have no section of their own. */
  #isGroup(type: Type): boolean {
    if (!isObject(type) || this.#checker.getSignaturesOfType(type, SignatureKind.Call).length > 0) {
      return false;
    }
    const symbol = type.getAliasSymbol() ?? type.getSymbol();
    if (this.#exports.some((exported) => exported.symbol === symbol)) return false;

    // Properties without a declaration, such as the names of settings, cannot have a doc comment.
    return this.#checker
      .getPropertiesOfType(type)
      .every((property) => property.declarations.length > 0 && !this.#isFunction(property));
  }

  #isFunction(symbol: TsSymbol): boolean {
    return this.#listSignatures(symbol).length > 0;
  }

  #listSignatures(symbol: TsSymbol): TsSignature[] {
    return this.#listAlternatives(symbol).flatMap((type) =>
      this.#checker.getSignaturesOfType(type, SignatureKind.Call),
    );
  }

  /** @returns the members of the symbol's union type without `undefined`, or else its one type. */
  #listAlternatives(symbol: TsSymbol): readonly Type[] {
    const declared = this.#checker.getTypeOfSymbol(symbol);
    const type = declared && this.#checker.getNonNullableType(declared);
    if (type === undefined) return [];
    return type.isUnionType() ? type.getTypes() : [type];
  }

  #listProperties(type: Type | undefined): TsSymbol[] {
    if (type === undefined) return [];
    return this.#checker
      .getPropertiesOfType(type)
      .filter(({ name, declarations }) => /^[a-z]/i.test(name) && declarations.length > 0)
      .filter((property) => !hasTag(readDoc(property), "internal"));
  }
}

const noDoc: DocComment = { text: "", tags: [] };

const publicParameterName = (name: string): string => (name === "given" ? "options" : name);

const isObject = (type: Type): boolean => type.isObjectType() || type.isIntersectionType();

const nodeOf = (symbol: TsSymbol): Parts => symbol.declarations[0]?.resolve() as Parts;

function readFieldName(symbol: TsSymbol): Omit<Field, "type" | "fields"> {
  const [declaration] = symbol.declarations;
  const id = `${declaration?.path}:${declaration?.index}`;
  return { name: symbol.name, id, isOptional: false, doc: readDoc(symbol) };
}

/** The comment of an overloaded function is that of its first overload. */
function readDoc(symbol: TsSymbol): DocComment {
  if (isExternal(symbol)) return { text: "Passed to Node's `tls.connect`.", tags: [] };

  const node = nodeOf(symbol);
  // The comment of a variable stands before its statement.
  const isVariable = node.kind === SyntaxKind.VariableDeclaration;
  return readDocComment(isVariable ? node.parent.parent : node);
}
