// The command completion prints a script for a shell. The script gets the suggestions from
// `__complete`, so they always fit the installed version.
import { badArguments } from "../failure.ts";
import { verb } from "../verb.ts";

const scripts: Readonly<Record<string, (tool: string) => string>> = {
  bash: (tool) => `# ${tool} completion bash > /etc/bash_completion.d/${tool}
_${tool}() {
  # COMP_WORDS is also split at = and :
  local line=\${COMP_LINE:0:COMP_POINT} words word
  read -ra words <<<"$line"
  [[ $line == *' ' ]] && words+=('')
  local kept=\${words[\${#words[@]}-1]%"$2"}
  COMPREPLY=()
  while read -r word _; do
    COMPREPLY+=("\${word#"$kept"}")
  done < <(${tool} __complete "\${words[@]:1}" 2>/dev/null)
  [[ \${COMPREPLY[0]} == *= ]] && compopt -o nospace
}
complete -o default -F _${tool} ${tool}
`,
  fish: (tool) => `# ${tool} completion fish > ~/.config/fish/completions/${tool}.fish
function __${tool}_find
  set -g __${tool}_found (${tool} __complete (commandline -opc)[2..] (commandline -ct) 2>/dev/null)
  set -q __${tool}_found[1]
end
complete -c ${tool} -n __${tool}_find -f -a '$__${tool}_found'
`,
  zsh: (tool) => `#compdef ${tool}
# ${tool} completion zsh > "\${fpath[1]}/_${tool}"
_${tool}() {
  local -a whole valued
  local word help
  ${tool} __complete "\${(@)words[2,CURRENT]}" 2>/dev/null | while read -r word help; do
    if [[ $word == *= ]]; then valued+=("$word:$help"); else whole+=("$word\${help:+:$help}"); fi
  done
  if (( $#whole + $#valued )); then
    _describe '${tool}' whole -- valued -S ''
  else
    compset -P '--*='
    _files
  fi
}
# From fpath, this file runs at the first completion.
if [[ $funcstack[1] == _${tool} ]]; then _${tool}; else compdef _${tool} ${tool}; fi
`,
};

export const completion = verb({}, async ({ tool, words, world }) => {
  const [shell = ""] = words;
  const script = Object.hasOwn(scripts, shell) ? scripts[shell] : undefined;
  if (script === undefined) throw badArguments(`which shell: ${Object.keys(scripts).join(", ")}?`);
  world.write(script(tool));
});
