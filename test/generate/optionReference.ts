// The reference page of the options in the TypeScript API.
import { isDeepStrictEqual } from "node:util";
import { type Callable, type DeclaredOption, findCallables } from "./declaredOptions.ts";
import { blocks, code, codeList, groupsOf, plain, table } from "./markdown.ts";

const introduction = `# Options of the TypeScript API

This page is generated from the declarations. The references of the [client](client.md) and of the
[cluster and test kit](cluster.md) explain the methods. An option that several methods share is
described once, and the other methods link to it. A nested option such as \`timing.tickMs\` is
required only if you pass its parent.
`;

const titlesByEntry: Readonly<Record<string, string>> = {
  "src/client.ts": "Client",
  "src/quorlet.ts": "Cluster",
  "src/testing.ts": "Test kit",
  "src/browser.ts": "Client in a browser",
};

export const optionReference = (): string =>
  formatOptions(findCallables(Object.keys(titlesByEntry)));

/** @throws if an option has no description. */
export function formatOptions(callables: readonly Callable[]): string {
  const undescribed = callables.flatMap(({ name, options }) =>
    options.filter(({ description }) => !description).map((option) => `${name}: ${option.name}`),
  );
  if (undescribed.length > 0) {
    throw new Error(`these options need a doc comment:\n${undescribed.join("\n")}`);
  }

  const sections = Object.entries(titlesByEntry).flatMap(([entry, title]) => [
    `## ${title}`,
    ...callables
      .filter((callable) => callable.entry === entry)
      .map((callable) => formatCallable(callable, callables)),
  ]);
  return blocks(introduction, ...sections);
}

function formatCallable(callable: Callable, all: readonly Callable[]): string {
  const findFirstUse = (option: DeclaredOption): Callable =>
    all.find(({ options }) => options.some((other) => isDeepStrictEqual(other, option))) ??
    callable;

  const rows = callable.options
    .filter((option) => findFirstUse(option) === callable)
    .map(({ name, type, isRequired, description }) => [
      code(name),
      code(type),
      plain(
        isRequired && !description.includes("Required") ? `${description} Required.` : description,
      ),
    ]);

  const shared = callable.options.filter(
    (option) => findFirstUse(option) !== callable && !option.name.includes("."),
  );
  const links = groupsOf(shared, (option) => findFirstUse(option).name).map(([owner, options]) => {
    const anchor = owner.toLowerCase().replace(".", "");
    return `- As in [${code(owner)}](#${anchor}): ${codeList(options.map(({ name }) => name))}`;
  });

  return blocks(
    `### ${callable.name}`,
    rows.length > 0 ? table(["Option", "Type", "Description"], rows) : "",
    links.join("\n"),
  );
}
