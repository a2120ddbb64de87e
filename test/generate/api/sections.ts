// Formats the section of one function, method or type.
import { blocks, code, codeList, groupsOf, plain } from "../markdown.ts";
import { anchorOf, type Catalog, calleeOf, headingOf, instanceOf } from "./catalog.ts";
import type { Callable, Declaration, Field } from "./declarations.ts";
import { tagsOf } from "./docComment.ts";
import {
  clientPage,
  fieldsWithoutValue,
  itemTypes,
  optionsWithoutEffect,
  type Page,
  plainSignatures,
  resultSections,
  sharedOptionTypes,
} from "./layout.ts";

const columnsMax = 100;
/** The introduction of each page states these defaults once. */
const obviousDefault = / Default: (none|false|no bound)\.$/;

const codeBlock = (lines: readonly string[]): string =>
  lines.length === 0 ? "" : ["```ts", ...lines, "```"].join("\n");

const indent = (lines: readonly string[]): string[] => lines.map((line) => `  ${line}`);

/** Writes the sections of one page, which must be formatted in their order. */
export class SectionWriter {
  readonly #catalog: Catalog;
  readonly #page: Page;
  /** The link to the method whose section has described an option, by the option's ID. */
  readonly #describedOptions = new Map<string, string>();
  /** The same for the fields of a result, by the name of its type. */
  readonly #describedResults = new Map<string, string>();

  constructor(catalog: Catalog, page: Page) {
    this.#catalog = catalog;
    this.#page = page;
  }

  /** Formats an export, and those of its methods that the layout does not place elsewhere. */
  formatDeclaration(declaration: Declaration): string {
    const { kind, name, doc, definition, fields } = declaration;
    const callables = declaration.callables.filter(
      (callable) => !this.#catalog.findPage(`${name}.${callable.name}`),
    );
    if (kind === "function") {
      const heading = headingOf(declaration);
      return blocks(...callables.map((one) => this.formatCallable(declaration, one, heading)));
    }

    // Without options, a method needs no more than one item of the list.
    const hasSections = declaration.callables.some(({ options }) => options.length > 0);
    const hasMethods = declaration.callables.length > 0;
    const isEnumeration = kind === "constant" && !hasMethods;
    const prefix = hasMethods ? `${instanceOf(declaration)}.` : "";
    const items = isEnumeration
      ? [`${fields.map((field) => `${code(field.name)} (${field.type})`).join(", ")}.`]
      : this.#listFields(fields, { prefix, areOptions: /(Options|Tls)$/.test(name) });
    if (!hasSections) items.push(...callables.map((one) => this.#formatItem(declaration, one)));

    return blocks(
      `### ${headingOf(declaration)}`,
      this.#formatText(doc.text),
      codeBlock(definition === undefined ? [] : [definition]),
      items.join("\n"),
      this.#formatDisposal(declaration),
      ...(hasSections ? callables.map((one) => this.formatCallable(declaration, one)) : []),
    );
  }

  formatCallable(owner: Declaration, callable: Callable, heading?: string): string {
    const callee = calleeOf(owner, callable);
    const { doc } = callable;
    const signatures = plainSignatures[callee] ?? callable.signatures;
    const results = tagsOf(doc, "returns").map((text) => `Returns ${text}`);

    const items = [
      ...tagsOf(doc, "param").map((text) => this.#formatParameter(text)),
      ...this.#listCallbackTypes(signatures),
      ...callable.options.flatMap(([name, fields]) => this.#listOptions(callee, name, fields)),
      ...this.#listResult(callee, signatures),
      ...tagsOf(doc, "throws").map((text) => `- ${this.#formatError(text)}`),
    ];
    return blocks(
      `### ${heading ?? callee}`,
      codeBlock(signatures.map((signature) => wrapSignature(callee, signature))),
      this.#formatText([doc.text, ...results].join(" ")),
      items.join("\n"),
      codeBlock(tagsOf(doc, "example")),
    );
  }

  #formatItem(owner: Declaration, callable: Callable): string {
    const callee = calleeOf(owner, callable);
    const [signature = ""] = plainSignatures[callee] ?? callable.signatures;
    const errors = tagsOf(callable.doc, "throws").map((text) => this.#formatError(text));
    const parameters = tagsOf(callable.doc, "param").map((text) => this.#formatParameter(text));

    const description = [this.#formatLine(callable.doc.text), ...errors].join(" ").trim();
    const item = `- ${code(callee + signature)}${description && `: ${description}`}`;
    return [item, ...indent(parameters)].join("\n");
  }

  #formatParameter(text: string): string {
    const [name = ""] = text.split(" ", 1);
    return `- ${code(name)}: ${capitalize(this.#formatLine(text.slice(name.length)))}`;
  }

  #formatError(text: string): string {
    return `Throws ${this.#formatLine(text.replace(/^\{(\w+)\}/, "`$1`"))}`;
  }

  #formatDisposal({ protocols }: Declaration): string {
    const doc = protocols.get("asyncDispose") ?? protocols.get("dispose");
    if (doc === undefined) return "";

    const syntax = code(protocols.has("asyncDispose") ? "await using" : "using");
    return `It supports ${syntax}. ${this.#formatLine(doc.text)}`;
  }

  /** Lists the objects that a function of the caller receives. */
  #listCallbackTypes(signatures: readonly string[]): string[] {
    const callbacks = signatures.flatMap((text) => [...text.matchAll(/(\w+): \(\w+: (\w+)/g)]);
    return callbacks.flatMap(([, parameter = "", name = ""]) => {
      const type = this.#catalog.find(name);
      return type ? [`- ${code(parameter)} receives ${this.#link(type.name)}.`] : [];
    });
  }

  #listOptions(callee: string, parameter: string, fields: readonly Field[]): string[] {
    const hidden = optionsWithoutEffect[callee] ?? [];
    const unknown = hidden.filter((name) => !fields.some((field) => field.name === name));
    if (unknown.length > 0) throw new Error(`${callee} has no option ${unknown.join(", ")}`);

    const shown = fields.filter(({ name }) => !hidden.includes(name));
    const specific = shown.filter((field) => this.#findSharedType(field) === "");
    const own = specific.filter(({ id }) => !this.#describedOptions.has(id));
    own.sort((first, second) => Number(limitsWait(first)) - Number(limitsWait(second)));
    const repeated = groupsOf(specific, ({ id }) => this.#describedOptions.get(id) ?? "")
      .filter(([link]) => link !== "")
      .map(([link, group]) => formatReferral(group, link));
    const shared = groupsOf(shown, (field) => this.#findSharedType(field))
      .filter(([type]) => type !== "")
      .map(([type, group]) => this.#formatShared(type, group));

    for (const { id } of own) this.#describedOptions.set(id, linkToMethod(callee));

    const referrals = [...repeated, ...shared];
    if (own.length === 0 && referrals.length === 1) {
      return [`- ${code(parameter)}: ${referrals[0]}`];
    }

    const items = [
      ...this.#listFields(own, { areOptions: true }),
      ...referrals.map((text) => `- ${text}`),
    ];
    return [`- ${code(parameter)}`, ...indent(items)];
  }

  #findSharedType({ id }: Field): string {
    const hasField = (name: string) =>
      this.#catalog.find(name)?.fields.some((one) => one.id === id);
    return sharedOptionTypes.find(hasField) ?? "";
  }

  #formatShared(type: string, fields: readonly Field[]): string {
    const link = this.#catalog.link(type, this.#page);
    const namesMax = 10;
    if (fields.length > namesMax) return `All of ${link}.`;
    return formatReferral(fields, link);
  }

  /** Lists the fields of a result, unless its type has a section. */
  #listResult(callee: string, signatures: readonly string[]): string[] {
    const result = signatures[0]?.slice(signatures[0].lastIndexOf("): ")) ?? "";
    const types = this.#catalog.findTypes(`${result} ${itemTypes[callee] ?? ""}`);
    const hidden = fieldsWithoutValue[callee] ?? [];
    const items: string[] = [];

    for (const type of types.filter(({ fields, callables }) => fields.length + callables.length)) {
      const isItem = type.name === itemTypes[callee] || /\[\]|Generator|Iterator/.test(result);
      const kind = isItem ? "Each item" : "Result";
      if (type.callables.length > 0 || this.#catalog.findPage(type.name)) {
        const isChained = callee.startsWith(`${instanceOf(type)}.`);
        if (!isChained) items.push(`- ${kind}: ${this.#link(type.name)}.`);
        continue;
      }

      const isIntersected = result.includes(`& ${type.name}`);
      const label = `${isIntersected ? "The result also has" : kind}: ${this.#link(type.name)}`;
      const earlier = this.#describedResults.get(type.name);
      if (earlier !== undefined && hidden.length === 0) {
        items.push(`- ${label}, as in ${earlier}.`);
        continue;
      }

      if (hidden.length === 0) this.#describedResults.set(type.name, linkToMethod(callee));
      const text = this.#formatLine(type.doc.text);
      const fields = type.fields.filter(({ name }) => !hidden.includes(name));
      items.push(`- ${label}. ${text}`, ...indent(this.#listFields(fields)));
    }
    return items;
  }

  /** Fields with the same description share an item. */
  #listFields(fields: readonly Field[], { prefix = "", areOptions = false } = {}): string[] {
    const groups = groupsOf(fields, ({ name, doc }) => doc.text || name);
    return groups.flatMap(([, group]) => {
      const { name, type, isOptional, doc, fields: nested } = group[0] as Field;
      const text = this.#formatLine(doc.text).replace(obviousDefault, "");
      const description = text && `: ${text}`;
      if (type === "") return [`- ${code(`"${name}"`)}${description}`];

      const names = codeList(group.map((field) => prefix + field.name));
      const mark = isOptional && !areOptions ? ", optional" : "";
      const hasOneType = group.every((field) => field.type === type);
      const label = hasOneType ? `${names} (${this.#link(type)}${mark})` : names;
      return [`- ${label}${description}`, ...indent(this.#listFields(nested, { areOptions }))];
    });
  }

  #link(type: string): string {
    return this.#catalog.link(type, this.#page);
  }

  /** Links the names of types. */
  #formatText(text: string): string {
    return plain(text).replaceAll(/`([A-Z]\w+)`/g, (_, name: string) => {
      const section = resultSections[name];
      if (section === undefined) return this.#link(name);

      const file = this.#page === clientPage ? "" : clientPage.file;
      return `[${code(name)}](${file}#${anchorOf(section)})`;
    });
  }

  #formatLine(text: string): string {
    return this.#formatText(text.replaceAll(/\s+/g, " ").trim());
  }
}

const linkToMethod = (callee: string): string => `[${code(callee)}](#${anchorOf(callee)})`;

function formatReferral(fields: readonly Field[], link: string): string {
  return `${codeList(fields.map(({ name }) => name))}, as in ${link}.`;
}

const limitsWait = ({ name }: Field): boolean => name === "timeoutMs" || name === "signal";

const capitalize = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

/** Gives each parameter of a long signature its own line. */
function wrapSignature(callee: string, signature: string): string {
  if (callee.length + signature.length <= columnsMax) return callee + signature;

  const end = signature.lastIndexOf("): ");
  const parameters = signature.slice(1, end).split(/, (?![^(<]*[)>])/);
  const lines = parameters.map((parameter) => `  ${parameter},`);
  return [`${callee}(`, ...lines, signature.slice(end)].join("\n");
}
