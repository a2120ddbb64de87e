// The reference pages of the TypeScript API.
import { blocks, codeList } from "../markdown.ts";
import { anchorOf, Catalog, calleeOf } from "./catalog.ts";
import { type Declaration, type Field, readDeclarations } from "./declarations.ts";
import { adminPage, type Chapter, clientPage, clusterPage, type Page } from "./layout.ts";
import { SectionWriter } from "./sections.ts";

const pages = [clientPage, adminPage, clusterPage];
let declarations: readonly Declaration[] | undefined;

/** Reading the declarations takes seconds, so the pages share the result. */
export function loadDeclarations(): readonly Declaration[] {
  declarations ??= readDeclarations();
  return declarations;
}

export const clientReference = (): string => formatPage(clientPage, loadDeclarations());
export const adminReference = (): string => formatPage(adminPage, loadDeclarations());
export const clusterReference = (): string => formatPage(clusterPage, loadDeclarations());

/** @throws if a declaration lacks its description, or its place in the layout. */
export function formatPage(page: Page, all: readonly Declaration[]): string {
  const catalog = new Catalog(all, pages);
  requireNone("these need a doc comment", all.flatMap(listUndescribed));
  requireNone("these need a place in layout.ts", listUnplaced(catalog));
  requireNone("these results need a doc comment", listUndescribedResults(catalog));

  const own = all.filter((declaration) => findHome(catalog, declaration) === page);
  const optionTypes = own.filter((type) => !catalog.findPage(type.name) && isOptionType(type));
  const writer = new SectionWriter(catalog, page);
  const contents = page.chapters.map(({ title }) => `[${title}](#${anchorOf(title)})`);

  return blocks(
    page.introduction,
    `**Contents:** ${contents.join(", ")}.`,
    ...page.chapters.map((chapter) => formatChapter(catalog, writer, chapter)),
    formatOptionTypes(optionTypes),
  );
}

function formatChapter(catalog: Catalog, writer: SectionWriter, { title, names }: Chapter): string {
  const sections = names.map((key) => {
    const [name = "", method] = key.split(".");
    const declaration = catalog.find(name);
    const callable = declaration?.callables.find((candidate) => candidate.name === method);

    if (declaration && callable) return writer.formatCallable(declaration, callable);
    if (declaration && method === undefined) return writer.formatDeclaration(declaration);
    throw new Error(`layout.ts lists ${key}, which the package does not export`);
  });
  return blocks(`## ${title}`, ...sections);
}

function formatOptionTypes(types: readonly Declaration[]): string {
  if (types.length === 0) return "";

  const names = types.filter(({ entry }) => entry !== "quorlet/browser").map(({ name }) => name);
  return blocks(
    "## Other types of options",
    `For annotations, these types of options are also exported: ${codeList(names.toSorted())}.`,
  );
}

/** A type without a section belongs to the page of its source file. */
function findHome(catalog: Catalog, { name, file }: Declaration): Page {
  return catalog.findPage(name) ?? (/\/src\/cluster\//.test(file) ? clusterPage : clientPage);
}

const isOptionType = ({ name }: Declaration): boolean =>
  /Options$|^(Credentials|QuotaLimits|TestUser)$/.test(name);

/** Methods show their options and the fields of their results, so those types need no section. */
function listUnplaced(catalog: Catalog): string[] {
  const signatures = catalog.declarations
    .flatMap(({ callables }) => callables)
    .flatMap((callable) => callable.signatures);
  const results = catalog.findTypes(signatures.map((text) => text.split("): ").at(-1)).join());
  const isShownAsResult = (type: Declaration): boolean =>
    results.includes(type) && type.fields.length > 0 && type.callables.length === 0;

  const exports = catalog.declarations
    .filter((one) => !isOptionType(one) && !isShownAsResult(one))
    .filter((one) => catalog.find(one.name) !== one || !catalog.findPage(one.name))
    .map(({ entry, name }) => `${entry}:${name}`);
  const methods = catalog.find("Client")?.callables.map(({ name }) => `Client.${name}`) ?? [];
  return [...exports, ...methods].filter((key) => !catalog.findPage(key));
}

/** Every function, method and option needs a description. The name of a field may be enough. */
function listUndescribed(owner: Declaration): string[] {
  const listOptions = (prefix: string, fields: readonly Field[]): string[] =>
    fields.flatMap(({ name, doc, fields: nested }) => {
      const missing = doc.text === "" ? [prefix + name] : [];
      return [...missing, ...listOptions(`${prefix}${name}.`, nested)];
    });

  return owner.callables.flatMap((callable) => {
    const callee = calleeOf(owner, callable);
    const options = callable.options.flatMap(([, fields]) => listOptions(`${callee}: `, fields));
    return callable.doc.text === "" ? [callee, ...options] : options;
  });
}

/** Apart from options, the current types without a section are the results that methods show. */
function listUndescribedResults(catalog: Catalog): string[] {
  return catalog.declarations
    .filter((one) => one.kind === "type" && !catalog.findPage(one.name))
    .filter((one) => !isOptionType(one) && one.doc.text === "")
    .map(({ name }) => name);
}

function requireNone(problem: string, names: readonly string[]): void {
  if (names.length > 0) throw new Error(`${problem}:\n${names.join("\n")}`);
}
