// Looks up declarations by name, and knows the section of the reference that describes each.
import { code } from "../markdown.ts";
import type { Callable, Declaration } from "./declarations.ts";
import { instanceNames, type Page } from "./layout.ts";
import { listTypeNames } from "./typeText.ts";

export function headingOf({ kind, name, entry }: Declaration): string {
  if (kind === "class") return `Class: ${name}`;
  if (kind === "type") return `Type: ${name}`;
  if (name === "default") return `Default export of ${entry}`;
  return entry === "quorlet/browser" ? `${name} in a browser` : name;
}

export const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\w -]/g, "")
    .replaceAll(" ", "-");

export const instanceOf = ({ kind, name }: Declaration): string =>
  kind === "constant" ? name : (instanceNames[name] ?? name.toLowerCase());

/** The expression that a program calls, such as `client.get`. */
export function calleeOf(owner: Declaration, { name, isStatic }: Callable): string {
  if (owner.kind === "function") return name;
  return `${isStatic ? owner.name : instanceOf(owner)}.${name}`;
}

export class Catalog {
  readonly declarations: readonly Declaration[];
  readonly #pages: readonly Page[];

  constructor(declarations: readonly Declaration[], pages: readonly Page[]) {
    this.declarations = declarations;
    this.#pages = pages;
  }

  /** @param key a name, which may follow its entry point and a colon. */
  find(key: string): Declaration | undefined {
    return this.declarations.find(({ name, entry }) => key === name || key === `${entry}:${name}`);
  }

  /** @returns the public types that the text of a type names. */
  findTypes(type: string): Declaration[] {
    return listTypeNames(type).flatMap((name) => this.find(name) ?? []);
  }

  /** @returns the page whose chapters list the name. */
  findPage(key: string): Page | undefined {
    return this.#pages.find(({ chapters }) => chapters.some(({ names }) => names.includes(key)));
  }

  /** Formats a type as code, with a link to the first of its names that has a section. */
  link(type: string, from: Page): string {
    for (const declaration of this.findTypes(type)) {
      const page = this.findPage(declaration.name);
      if (page === undefined) continue;
      const file = page === from ? "" : page.file;
      return `[${code(type)}](${file}#${anchorOf(headingOf(declaration))})`;
    }
    return code(type);
  }
}
