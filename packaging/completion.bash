# Bash completion for kapell's commands and flags. It reads them from --help, so it is never out of date.
_kapell() {
  local word=${COMP_WORDS[COMP_CWORD]} words
  if [ "$COMP_CWORD" -eq 1 ]; then
    words=$(kapell --help | sed -nE 's/^  ([a-z][a-z-]*)( .*)?$/\1/p' | grep -vx kapell)
  elif [[ $word == -* ]]; then
    words=$(kapell "${COMP_WORDS[1]}" --help 2>/dev/null | grep -oE '^ +--[a-z][a-z0-9-]*' | tr -d ' ')
  else
    mapfile -t COMPREPLY < <(compgen -f -- "$word"); return
  fi
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -o filenames -F _kapell kapell
