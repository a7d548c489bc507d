# SPDX-License-Identifier: Apache-2.0
# Completion of posthouse(1) for bash. Made by tools/generate-docs from docs/templates and src/app/cli/table.c.

_posthouse() {
@BASH@
    local current=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]}
    COMPREPLY=()

    case ${takes_value[$before]:-} in
    FILE)
        mapfile -t COMPREPLY < <(compgen -f -- "$current")
        compopt -o filenames 2>/dev/null
        return
        ;;
    TYPE)
        mapfile -t COMPREPLY < <(compgen -W "alias group forward" -- "$current")
        return
        ;;
    ?*) return ;;
    esac

    # The words of the command so far, without options and their values.
    local words=() word skip= i
    for ((i = 1; i < COMP_CWORD; i++)); do
        word=${COMP_WORDS[i]}
        if [ -n "$skip" ]; then
            skip=
        elif [ -n "${takes_value[$word]:-}" ]; then
            skip=1
        elif [[ $word != -* ]]; then
            words+=("$word")
        fi
    done

    local command=${words[0]:-}
    if [ -n "$command" ] && [ -n "${actions[$command]:-}" ] && [ -n "${words[1]:-}" ]; then
        command="$command ${words[1]}"
    fi
    if [[ $current == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$common ${options[$command]:-}" -- "$current")
    elif [ ${#words[@]} -eq 0 ]; then
        mapfile -t COMPREPLY < <(compgen -W "$commands" -- "$current")
    elif [ ${#words[@]} -eq 1 ]; then
        mapfile -t COMPREPLY < <(compgen -W "${actions[$command]:-}" -- "$current")
    fi
}
complete -F _posthouse posthouse
