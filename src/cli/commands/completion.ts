// `swarmctl completion SHELL` prints a script for that shell. The script gets the candidates from
// `swarmctl __complete WORD…` (complete.ts).

import type { Command } from '../command.ts'
import { CliError } from '../line/cli-error.ts'
import { PROGRAM } from '../line/program.ts'

// bash also splits words at `=` and `:`. In `--role=ma` it replaces only the last piece, `ma` ($2), but `__complete`
// returns the whole word `--role=manager`. So the script removes `--role=` from the candidate.
const BASH = `# bash completion for ${PROGRAM}
_${PROGRAM}() {
  local line=\${COMP_LINE:0:COMP_POINT} words=() word kept candidate
  COMPREPLY=()
  read -ra words <<<"$line"
  [[ $line == *[[:space:]] ]] && words+=('')
  word=\${words[\${#words[@]}-1]}
  kept=\${word%"$2"}
  while IFS=$'\\t' read -r candidate _; do
    [[ $candidate == "$word"* ]] && COMPREPLY+=("\${candidate#"$kept"}")
  done < <(${PROGRAM} __complete "\${words[@]:1}" 2>/dev/null)
  [[ \${#COMPREPLY[@]} -eq 1 && \${COMPREPLY[0]} == *[=.] ]] && compopt -o nospace
}
complete -o default -F _${PROGRAM} ${PROGRAM}
`

const ZSH = `#compdef ${PROGRAM}
_${PROGRAM}() {
  local -a candidates
  local line
  while IFS= read -r line; do
    candidates+=("\${line/$'\\t'/:}")
  done < <(${PROGRAM} __complete "\${(@)words[2,CURRENT]}" 2>/dev/null)
  if (( \${#candidates} )); then _describe '${PROGRAM}' candidates; else _files; fi
}
if [ "$funcstack[1]" = "_${PROGRAM}" ]; then _${PROGRAM} "$@"; else compdef _${PROGRAM} ${PROGRAM}; fi
`

const FISH = `# fish completion for ${PROGRAM}
function __${PROGRAM}_complete
  set -l words (commandline -opc)
  set -l found (${PROGRAM} __complete $words[2..-1] (commandline -ct) 2>/dev/null)
  if set -q found[1]
    printf '%s\\n' $found
  else
    __fish_complete_path (commandline -ct)
  end
end
complete -c ${PROGRAM} -f -a '(__${PROGRAM}_complete)'
`

const SCRIPTS: Readonly<Record<string, string>> = { bash: BASH, zsh: ZSH, fish: FISH }

export const completionCommand: Command = {
  name: 'completion',
  usage: 'bash|zsh|fish',
  summary: 'Generate the autocompletion script for the specified shell',
  examples: `  source <(${PROGRAM} completion bash)\n  ${PROGRAM} completion zsh > "\${fpath[1]}/_${PROGRAM}"\n  ${PROGRAM} completion fish > ~/.config/fish/completions/${PROGRAM}.fish`,
  flags: [],
  operands: { min: 1, max: 1 },
  operandChoices: Object.keys(SCRIPTS),
  run: async (context, _flags, operands) => {
    const script = SCRIPTS[operands[0]!]
    if (!script) throw new CliError(`unknown shell: ${operands[0]} (must be one of bash, zsh, fish)`)
    context.stdout.write(script)
  },
}
