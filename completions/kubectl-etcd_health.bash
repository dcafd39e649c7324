# bash completion for kubectl-etcd_health; load it with: source <(kubectl-etcd_health completion bash)
_kubectl_etcd_health() {
    local typed=${COMP_LINE:0:COMP_POINT} line value current colon directive=0
    local -a words
    read -ra words <<<"$typed"
    [[ $typed == *[[:blank:]] ]] && words+=("")
    # Not [-1]: the bash of macOS (3.2) does not count from the end, and has no compopt.
    current=${words[${#words[@]} - 1]}
    [[ $current == -*=* ]] && current=${current#*=}
    # readline replaces only what follows the last colon.
    colon=""
    [[ $COMP_WORDBREAKS == *:* && $current == *:* ]] && colon=${current%"${current##*:}"}
    COMPREPLY=()
    while IFS= read -r line; do
        case $line in
            :*) directive=${line#:} ;;
            *)
                value=${line%%$'\t'*}
                [[ $value == "$current"* ]] && COMPREPLY+=("${value#"$colon"}")
                ;;
        esac
    done < <("${words[0]}" __complete "${words[@]:1}" 2>/dev/null)
    # cobra's directives: 2 adds no blank; without 4, readline's own file names fill an empty list.
    ((directive & 2)) && compopt -o nospace 2>/dev/null
    ((directive & 4)) && compopt +o default 2>/dev/null
}
complete -o default -F _kubectl_etcd_health kubectl-etcd_health
