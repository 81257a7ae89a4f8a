/**
 * `flotilla completion`: prints the script for a shell. At each Tab the script calls `flotilla completion SHELL --candidates`, so it stays
 * valid after an upgrade. The completion of yargs is not used: it does not wait for commands that are loaded late, and knows no paths.
 */
import { text } from 'node:stream/consumers'
import { type Command, command } from '../command.ts'
import { printLines } from '../output.ts'
import { candidatesFor } from './candidates.ts'

/**
 * The line goes to stdin, because it may hold a password. The answer is a line with `file`, `folder` or `none`, and then each candidate
 * with its description.
 */
const scripts = {
  bash: `_flotilla() {
  local kind word
  COMPREPLY=()
  {
    read -r kind
    while read -r word _; do COMPREPLY+=("$word"); done
  } <<<"$(printf %s "\${COMP_LINE:0:COMP_POINT}" | command flotilla completion bash --candidates 2>/dev/null)"
  # The bash of macOS has no compopt, and always falls back to files.
  case $kind in
    file) ;;
    folder) compopt +o default -o dirnames 2>/dev/null ;;
    *) compopt +o default 2>/dev/null ;;
  esac
  return 0
}
complete -o default -F _flotilla flotilla`,
  zsh: `#compdef flotilla
_flotilla() {
  local -a lines described
  lines=("\${(@f)$(print -rn -- "\${words[1,CURRENT-1]} $PREFIX" | command flotilla completion zsh --candidates 2>/dev/null)}")
  described=(\${\${lines[2,-1]/ /:}%:})
  compset -P '--[a-z-]##='
  case $lines[1] in
    file) _files ;;
    folder) _files -/ ;;
    *) _describe flotilla described ;;
  esac
}
if [[ $funcstack[1] == _flotilla ]]; then _flotilla; else compdef _flotilla flotilla; fi`,
  fish: `function __flotilla_complete
    set -l lines (printf %s (commandline -cp | string collect) | command flotilla completion fish --candidates 2>/dev/null)
    set -l option (commandline -ct | string match -r -- '^--[a-z-]+=')
    set -l typed (commandline -ct | string replace -r -- '^--[a-z-]+=' '')
    switch "$lines[1]"
        case file
            printf '%s\\n' "$option"(__fish_complete_path "$typed")
        case folder
            printf '%s\\n' "$option"(__fish_complete_directories "$typed" '')
        case none
            printf '%s\\n' "$option"(string replace -- ' ' \\t $lines[2..])
    end
end
complete -c flotilla -f -a '(__flotilla_complete)'`
}

/** @param root declares the commands and their common options */
export function completionOf(root: Pick<Command, 'builder'>): Command {
  return command({
    builder: parser =>
      parser
        .hide('host')
        .positional('shell', { choices: ['bash', 'zsh', 'fish'] as const, demandOption: true, describe: 'The shell that you use' })
        .option('candidates', { type: 'boolean', hidden: true })
        .example('eval "$($0 completion bash)"', 'in ~/.bashrc')
        .example('eval "$($0 completion zsh)"', 'in ~/.zshrc, after compinit')
        .example('$0 completion fish | source', 'in ~/.config/fish/config.fish')
        .epilogue('Tab then completes commands, options, their choices and paths. It never contacts a peer.'),
    async handler({ shell, candidates }) {
      if (!candidates) return printLines(scripts[shell].split('\n'))
      const { path = 'none', words } = await candidatesFor(root, await text(process.stdin))
      printLines([path, ...words.map(word => word.join(' '))])
    }
  })
}
