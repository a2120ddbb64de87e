// Parses the doc comment of a declaration.
import type { Node } from "typescript/ast";

export interface DocComment {
  /** The text before the first tag, which is empty if there is none. */
  readonly text: string;
  /** The text of each tag, such as `returns`, in the order of the comment. */
  readonly tags: readonly (readonly [name: string, text: string])[];
}

export function readDocComment(node: Node): DocComment {
  const trivia = node.getFullText().slice(0, node.getLeadingTriviaWidth());
  const comment = [...trivia.matchAll(/\/\*\*(.*?)\*\//gs)].at(-1)?.[1] ?? "";
  const [text = "", ...tags] = comment.replaceAll(/^ *\* ?/gm, "").split(/(?:^|\s)@(?=[a-z]+\b)/);

  return {
    text: text.trim(),
    tags: tags.map((tag) => {
      const [name = ""] = tag.split(/\s/, 1);
      return [name, tag.slice(name.length).trim()];
    }),
  };
}

export const tagsOf = ({ tags }: DocComment, name: string): string[] =>
  tags.filter(([candidate]) => candidate === name).map(([, text]) => text);

export const hasTag = (doc: DocComment, name: string): boolean => tagsOf(doc, name).length > 0;
