// Parses nested YAML or JSON. The path of each value, joined with slashes, becomes its key.
import type { Alias, Document, Node, YAMLMap } from "yaml";
import { loadYaml } from "../../base/libraries.ts";
import { type FilePair, parseFilePair } from "../../client/kv/transfer.ts";
import { describe } from "../../client/numbers.ts";
import { checkJsonScalar, multipleDocuments, yamlErrorAt } from "./flatMap.ts";
import { bufferedMiBMax, lineAt, type ParsedFile, withLocation } from "./textFile.ts";

/** Bounds the syntax tree. An entry has about seven tokens. */
const tokensMax = 2_000_000;
const depthMax = 64;
/** What a value adds to the size of the result, besides its key and text. */
const valueCostCharacters = 256;

export function parseNested(text: string): ParsedFile {
  const { isMap, isScalar } = loadYaml();
  const document = parseDocument(text);
  const { contents } = document;
  if (!contents || (isScalar(contents) && contents.value === "")) return { pairs: [] };
  if (!isMap(contents)) throw new SyntaxError("the top level of the file must be a map");

  const flattener = new Flattener(text, document);
  flattener.add(contents, [], false);
  const { pairs, emptyCount } = flattener;
  return {
    pairs,
    warning: emptyCount > 0 ? `empty maps and lists are left out: ${emptyCount}` : undefined,
  };
}

function parseDocument(text: string): Document {
  const { Composer, Lexer, Parser } = loadYaml();
  const parser = new Parser();
  const tokens = [];
  let count = 0;
  for (const lexeme of new Lexer().lex(text)) {
    for (const token of parser.next(lexeme)) tokens.push(token);
    if (parser.stack.length > depthMax) throw yamlErrorAt(text, parser.offset, tooDeep);
    count++;
    if (count > tokensMax) {
      throw new RangeError(`a nested file must have at most ${tokensMax} tokens; split it`);
    }
  }

  // The parser's own check for duplicate keys takes quadratic time.
  const composer = new Composer({ schema: "failsafe", uniqueKeys: false });
  const [document, second] = composer.compose([...tokens, ...parser.end()], true, text.length);
  const problem = document?.errors[0] ?? document?.warnings[0];
  if (problem !== undefined) throw yamlErrorAt(text, problem.pos[0], problem.message);
  if (document === undefined || second !== undefined) {
    throw yamlErrorAt(text, second?.range[0] ?? 0, multipleDocuments);
  }
  return document;
}

const tooDeep = `values must be nested at most ${depthMax} levels deep`;

class Flattener {
  readonly pairs: FilePair[] = [];
  emptyCount = 0;

  readonly #yaml = loadYaml();
  readonly #text: string;
  /** The target of each alias. The library would search the whole document for each one. */
  readonly #targets = new Map<Alias, Node | undefined>();
  #characters = 0;

  constructor(text: string, document: Document) {
    this.#text = text;
    const anchors = new Map<string, Node>();
    this.#yaml.visit(document, {
      Alias: (_, alias) => {
        this.#targets.set(alias, anchors.get(alias.source));
      },
      Value: (_, node) => {
        if (node.anchor) anchors.set(node.anchor, node);
      },
    });
  }

  add(given: unknown, path: readonly string[], isInBraces: boolean): void {
    const { isMap, isSeq } = this.#yaml;
    const node = this.#resolve(given, path.length);
    if (isMap(node) || isSeq(node)) {
      const children = isMap(node) ? [...this.#collectEntries(node, 0)] : [...node.items.entries()];
      if (children.length === 0 && path.length > 0) this.emptyCount++;
      for (const [name, child] of children) {
        this.add(child, [...path, `${name}`], node.flow === true);
      }
      return;
    }

    const key = path.join("/");
    const value = this.#readText(node, isInBraces);
    this.#spend(key.length + value.length);
    this.pairs.push(
      withLocation(
        () => this.#describeLine(node),
        () => parseFilePair({ key, value }),
      ),
    );
  }

  /** A map's own entries take precedence over merged ones, and earlier merges over later ones. */
  #collectEntries(map: YAMLMap, depth: number): ReadonlyMap<string, unknown> {
    const { isMap, isScalar, isSeq } = this.#yaml;
    const entries = new Map<string, unknown>();
    const merged: unknown[] = [];
    for (const { key, value } of map.items) {
      const name = this.#readText(this.#resolve(key, depth), map.flow === true);
      if (entries.has(name)) throw this.#error(key, `key ${describe(name)} must appear only once`);
      if (value === null) throw this.#error(key, `key ${describe(name)} must have a value`);

      if (name !== "<<" || !isScalar(key) || key.type !== "PLAIN") {
        entries.set(name, value);
      } else {
        for (const item of isSeq(value) ? value.items : [value]) merged.push(item);
      }
    }

    for (const given of merged) {
      const source = this.#resolve(given, depth);
      if (!isMap(source)) throw this.#error(given, "<< must refer to a map");
      for (const [name, value] of this.#collectEntries(source, depth + 1)) {
        if (!entries.has(name)) entries.set(name, value);
      }
    }
    return entries;
  }

  /** Every visit of a node passes through here, which bounds the expansion of aliases. */
  #resolve(node: unknown, depth: number): unknown {
    this.#spend(valueCostCharacters);
    if (depth > depthMax) throw this.#error(node, tooDeep);
    if (!this.#yaml.isAlias(node)) return node;

    const target = this.#targets.get(node);
    if (target !== undefined) return target;
    throw this.#error(node, `*${node.source} must refer to an earlier anchor, or be in quotes`);
  }

  #readText(node: unknown, isInBraces: boolean): string {
    // A tag such as !!binary yields another type.
    if (!this.#yaml.isScalar(node) || typeof node.value !== "string") {
      throw this.#error(node, "expected plain text");
    }

    if (isInBraces) {
      withLocation(
        () => this.#describeLine(node),
        () => checkJsonScalar(this.#text, node),
      );
    }
    return node.value;
  }

  #spend(characters: number): void {
    this.#characters += characters;
    if (this.#characters > bufferedMiBMax << 20) {
      throw new RangeError(`the file must expand to at most ${bufferedMiBMax} MiB`);
    }
  }

  #describeLine(node: unknown): string {
    const offset = this.#yaml.isNode(node) ? node.range?.[0] : undefined;
    return lineAt(this.#text, offset ?? 0);
  }

  #error(node: unknown, reason: string): SyntaxError {
    return new SyntaxError(`${this.#describeLine(node)}: ${reason}`);
  }
}
