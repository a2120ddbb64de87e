// Finds the options of the public functions and methods. It asks TypeScript's type checker, which
// resolves inherited options and types such as `Omit` in the same way as a user's editor.
import { join } from "node:path";
import {
  API,
  type Checker,
  type Project,
  SignatureKind,
  SymbolFlags,
  type Symbol as TsSymbol,
  type Type,
} from "typescript/unstable/sync";
import { projectRoot } from "../support/paths.ts";

export interface DeclaredOption {
  /** The name, after those of its parents, such as `tls.caFile`. */
  readonly name: string;
  readonly type: string;
  readonly isRequired: boolean;
  /** The doc comment, which is empty if there is none. */
  readonly description: string;
}

export interface Callable {
  /** The first entry point that exports it. */
  readonly entry: string;
  readonly name: string;
  readonly options: readonly DeclaredOption[];
}

/** The names of the parameters that take an object with options. */
const optionParameters: readonly string[] = ["options", "given", "limits"];
/** The library builds the values of these types, so their fields are not options. */
const opaqueTypes: readonly string[] = ["Compare", "TestClusterHandle"];

/** @param entries the paths of the package's entry points. */
export function findCallables(entries: readonly string[]): Callable[] {
  const api = new API({ cwd: projectRoot });
  try {
    const config = join(projectRoot, "tsconfig.json");
    const project = api.updateSnapshot({ openProjects: [config] }).getProject(config);
    if (project === undefined) throw new Error(`cannot open ${config}`);

    const seen = new Set<TsSymbol>();
    const callables: Callable[] = [];
    for (const entry of entries) {
      for (const [name, symbol] of listMembers(project, entry)) {
        if (seen.has(symbol)) continue;
        seen.add(symbol);

        const types = findOptionTypes(project.checker, symbol);
        const options = readOptions(project.checker, types, "");
        if (options.length > 0) callables.push({ entry, name, options });
      }
    }
    return callables;
  } finally {
    api.close();
  }
}

/** @returns by name: the exports, then their static members, and then their instances' members. */
function listMembers({ program, checker }: Project, entry: string): Map<string, TsSymbol> {
  const file = program.getSourceFile(join(projectRoot, entry));
  const module = file && checker.getSymbolAtLocation(file);
  if (module === undefined) throw new Error(`${entry} is not a module`);

  const exported = checker
    .getExportsOfModule(module)
    .map((symbol) => (symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol))
    // The application implements a tracer, and only the client calls it.
    .filter(({ name }) => name !== "Tracer")
    .sort((first, second) => first.name.localeCompare(second.name, "en"));

  const members = new Map(exported.map((symbol) => [symbol.name, symbol]));
  for (const owner of exported) {
    const types = [checker.getTypeOfSymbol(owner), checker.getDeclaredTypeOfSymbol(owner)];
    for (const member of types.flatMap((type) => listProperties(checker, type))) {
      if (!isExternal(member) && findTag(checker, member, "deprecated") === undefined) {
        members.set(`${owner.name}.${member.name}`, member);
      }
    }
  }
  return members;
}

/** @returns the type of the options in each overload. */
function findOptionTypes(checker: Checker, callable: TsSymbol): Type[] {
  return listAlternatives(checker, callable)
    .flatMap((type) => checker.getSignaturesOfType(type, SignatureKind.Call))
    .flatMap((signature) => signature.getParameters())
    .filter(({ name }) => optionParameters.includes(name))
    .flatMap((parameter) => listAlternatives(checker, parameter));
}

/** Merges the properties of alternative types. Nested options follow their parent. */
function readOptions(checker: Checker, types: readonly Type[], prefix: string): DeclaredOption[] {
  const properties = types.flatMap((type) => listProperties(checker, type));
  const names = new Set(properties.map(({ name }) => name));

  return [...names].flatMap((name) => {
    const symbols = properties.filter((property) => property.name === name);
    const alternatives = symbols.flatMap((symbol) => listAlternatives(checker, symbol));
    const required = symbols.filter(({ flags }) => !(flags & SymbolFlags.Optional));
    const option: DeclaredOption = {
      name: prefix + name,
      type: formatType(checker, alternatives),
      isRequired: required.length === types.length,
      description: symbols.map((symbol) => readDescription(checker, symbol)).find(Boolean) ?? "",
    };

    const groups = alternatives.filter((type) => isGroup(checker, type));
    const recordValues = groups
      .flatMap((type) => checker.getIndexInfosOfType(type))
      .map(({ valueType }) => valueType)
      .filter((type) => isGroup(checker, type));
    return [
      option,
      ...readOptions(checker, groups, `${option.name}.`),
      ...readOptions(checker, recordValues, `${option.name}[key].`),
    ];
  });
}

/** Whether the type holds nested options, unlike a function or an object with methods. */
function isGroup(checker: Checker, type: Type): boolean {
  const isFunction = (candidate: Type): boolean =>
    checker.getSignaturesOfType(candidate, SignatureKind.Call).length > 0;
  if (!(type.isObjectType() || type.isIntersectionType()) || isFunction(type)) return false;
  if (opaqueTypes.includes(type.getSymbol()?.name ?? "")) return false;

  // Properties without a declaration, such as the names of settings, cannot have a doc comment.
  return listProperties(checker, type).every(
    (property) =>
      property.declarations.length > 0 && !listAlternatives(checker, property).some(isFunction),
  );
}

function formatType(checker: Checker, alternatives: readonly Type[]): string {
  const texts = alternatives.map((type) => {
    const text = checker.typeToString(type);
    return isGroup(checker, type) || text.startsWith("{") ? "object" : text;
  });
  return [...new Set(texts)]
    .filter((text) => text !== "never")
    .join(" | ")
    .replace("false | true", "boolean")
    .replaceAll("<ArrayBufferLike>", "")
    .replaceAll(/\bCompare\b/g, "Condition"); // This is the name under which it is exported.
}

function readDescription(checker: Checker, option: TsSymbol): string {
  if (isExternal(option)) return `Node's option \`${option.name}\`, which is passed on unchanged.`;

  const deprecation = findTag(checker, option, "deprecated");
  const text = deprecation ? `Deprecated. ${deprecation}` : option.getDocumentationComment(checker);
  return text.replaceAll(/\s+/g, " ").trim();
}

/** @returns the members of the symbol's union type without `undefined`, or else its one type. */
function listAlternatives(checker: Checker, symbol: TsSymbol): readonly Type[] {
  const declared = checker.getTypeOfSymbol(symbol);
  const type = declared && checker.getNonNullableType(declared);
  if (type === undefined) return [];
  return type.isUnionType() ? type.getTypes() : [type];
}

function listProperties(checker: Checker, type: Type | undefined): TsSymbol[] {
  if (type === undefined) return [];
  return checker
    .getPropertiesOfType(type)
    .filter((property) => /^[a-z]/i.test(property.name))
    .filter((property) => findTag(checker, property, "internal") === undefined);
}

function findTag(checker: Checker, symbol: TsSymbol, name: string): string | undefined {
  const tag = symbol.getJsDocTags(checker).find((candidate) => candidate.name === name);
  return tag && (tag.text ?? "");
}

const isExternal = (symbol: TsSymbol): boolean =>
  symbol.declarations.some(({ path }) => path.endsWith(".d.ts"));
