# SPDX-License-Identifier: Apache-2.0
# Completion of posthouse(1) for bash. Made by tools/generate-docs from docs/templates and src/app/cli/table.c.

_posthouse() {
    local commands="serve check-config init domain user alias quota vacation mailbox message history deleted expire import export account deliver check fix-pop3-inconsistencies solve-mailbox-inconsistencies solve-message-inconsistencies recompute-counters recompute-quotas denormalize-metadata remove-orphaned-content index task backup restore schema token status health metrics doctor connection drain version"
    local -A actions=(
        [domain]="add remove list"
        [user]="add remove list passwd verify"
        [alias]="add remove list"
        [quota]="set list show"
        [vacation]="show set end"
        [mailbox]="list create delete clear rights grant revoke"
        [message]="list show delete"
        [deleted]="list restore purge"
        [account]="export import"
        [index]="status rebuild"
        [task]="submit list show await cancel"
        [schema]="create check upgrade restored statements"
        [token]="create list revoke"
        [connection]="list close"
    )
    local common="--config --set --json --help"
    local -A options=(
        ["init"]=" --password-stdin --yes --hostname --domain --user --ports --address --certificate --key --data-dir --force"
        ["user add"]=" --password-stdin"
        ["user remove"]=" --yes"
        ["user passwd"]=" --password-stdin"
        ["user verify"]=" --password-stdin"
        ["alias add"]=" --type"
        ["alias remove"]=" --type"
        ["quota set"]=" --messages --octets"
        ["vacation set"]=" --subject --from --until"
        ["mailbox delete"]=" --yes"
        ["mailbox clear"]=" --yes --dry-run --rate"
        ["message list"]=" --mailbox"
        ["message show"]=" --mailbox"
        ["message delete"]=" --mailbox"
        ["deleted restore"]=" --mailbox"
        ["deleted purge"]=" --yes --dry-run --days"
        ["expire"]=" --mailbox --yes --dry-run --rate --age"
        ["import"]=" --password-stdin --mailbox --format --uidl-format --map --verify --dry-run --delete --password-file --master --ca --no-tls --timeout"
        ["export"]=" --password-stdin --mailbox --format --map --dry-run --password-file --master --ca --no-tls --timeout"
        ["account import"]=" --dry-run"
        ["deliver"]=" --sender"
        ["check"]=" --full --repair"
        ["fix-pop3-inconsistencies"]=" --dry-run --rate --wait --anew"
        ["solve-mailbox-inconsistencies"]=" --dry-run --rate --wait"
        ["solve-message-inconsistencies"]=" --dry-run --rate --wait --anew"
        ["recompute-counters"]=" --dry-run --rate"
        ["recompute-quotas"]=" --rate"
        ["denormalize-metadata"]=" --dry-run --rate --anew"
        ["remove-orphaned-content"]=" --dry-run --rate --age --anew"
        ["task submit"]=" --mailbox --yes --dry-run --rate --wait --age --anew --full --repair --days"
        ["backup"]=" --verify --incremental --generation"
        ["restore"]=" --generation --to"
        ["schema create"]=" --replication --profile"
        ["schema check"]=" --profile"
        ["schema upgrade"]=" --dry-run --profile"
        ["schema statements"]=" --profile"
        ["token create"]=" --user --scope --days"
        ["drain"]=" --timeout --delay"
    )
    local -A takes_value=( [--config]=FILE [-c]=FILE [--set]=KEY=VALUE [-s]=KEY=VALUE [--type]=TYPE [-t]=TYPE [--mailbox]=NAME [-m]=NAME [--sender]=SENDER [-f]=SENDER [--messages]=NUMBER [--octets]=SIZE [--format]=FORMAT [--uidl-format]=TEXT [--map]=FILE [--rate]=ROWS [--wait]=SECONDS [--age]=TIME [--generation]=NAME [--to]=DATA_DIR [--hostname]=NAME [--domain]=DOMAIN [--user]=USER [--ports]=PORTS [--address]=IPS [--certificate]=FILE [--key]=FILE [--data-dir]=DIRECTORY [--replication]=DCS [--profile]=PROFILE [--password-file]=FILE [--master]=NAME [--ca]=FILE [--timeout]=SECONDS [--delay]=SECONDS [--scope]=SCOPES [--days]=DAYS [--subject]=TEXT [--from]=DATE [--until]=DATE )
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
