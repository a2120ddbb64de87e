// The same settings of a server by each of the ways in which etcd takes them.

export interface SettingsInput {
  readonly args?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** Text of a configuration file. */
  readonly file?: string;
}

/** @returns by flags, by variables, by a file. */
export function inputForms(
  settings: Readonly<Record<string, string>>,
): readonly [args: SettingsInput, environment: SettingsInput, file: SettingsInput] {
  const printed = Object.entries(settings);
  return [
    { args: printed.map(([name, text]) => `--${name}=${text}`) },
    { environment: Object.fromEntries(printed.map(([name, text]) => [variableOf(name), text])) },
    { file: printed.map(([name, text]) => `${name}: ${JSON.stringify(text)}\n`).join("") },
  ];
}

const variableOf = (name: string): string => `ETCD_${name.toUpperCase().replaceAll("-", "_")}`;
