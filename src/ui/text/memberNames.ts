// Lists members in a sentence.

const list = new Intl.ListFormat("en-GB");

/** Returns a phrase such as "m1, m2 and m3". */
export const listNames = (members: readonly { readonly name: string }[]): string =>
  list.format(members.map(({ name }) => name));
