// The command completion prints a script for a shell. The script gets the suggestions from
// `__complete`, so they always fit the installed version.

import { badArguments } from "../../admin/failure.ts";
import { command } from "../command.ts";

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
  powershell: (tool) => `# ${tool} completion powershell | Out-String | Invoke-Expression
Register-ArgumentCompleter -Native -CommandName ${tool} -ScriptBlock {
  param($typed, $command, $cursor)
  $before = @($command.CommandElements | Select-Object -Skip 1 |
    Where-Object { $_.Extent.EndOffset -lt $cursor } | ForEach-Object { $_.Extent.Text })
  # Only this way of passing arguments exists in all versions. It drops an empty one without quotes.
  $PSNativeCommandArgumentPassing = 'Legacy'
  if (-not $typed) { $typed = '""' }
  $program = Get-Command ${tool} -CommandType Application | Select-Object -First 1
  & $program __complete @before $typed 2>$null | ForEach-Object {
    $parts = $_ -split '\\t'
    $text = if ($parts[0].EndsWith('=')) { $parts[0] } else { $parts[0] + ' ' }
    [Management.Automation.CompletionResult]::new($text, $parts[0], 'ParameterValue', $parts[-1])
  }
}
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

export const completion = command({}, async ({ tool, words, io }) => {
  const [shell = ""] = words;
  const script = Object.hasOwn(scripts, shell) ? scripts[shell] : undefined;
  if (script === undefined) {
    throw badArguments(
      `the shell must be one of ${Object.keys(scripts).join(", ")}, got "${shell}"`,
    );
  }
  io.write(script(tool));
});
