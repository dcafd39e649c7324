#compdef kubectl-etcd_health
# zsh completion for kubectl-etcd_health; load it with: source <(kubectl-etcd_health completion zsh)
_kubectl_etcd_health() {
    local line value help directive=0
    local -a described suffix
    for line in "${(@f)$(kubectl-etcd_health __complete "${(@)words[2,CURRENT]}" 2>/dev/null)}"; do
        case $line in
            :*) directive=${line#:} ;;
            ?*)
                value=${line%%$'\t'*}
                help=${line#"$value"}
                help=${help#$'\t'}
                described+=("${value//:/\\:}:$help")
                ;;
        esac
    done
    # cobra's directives: 2 adds no blank; without 4, zsh's own file names fill an empty list.
    ((directive & 2)) && suffix=(-S '')
    [[ $PREFIX == -*=* ]] && compset -P '*='
    if (($#described)); then
        _describe -t values value described "${suffix[@]}"
    elif ((!(directive & 4))); then
        _files
    fi
}
# As a file of fpath this text is the function itself; sourced, it registers it.
if [[ $funcstack[1] == _kubectl-etcd_health ]]; then
    _kubectl_etcd_health "$@"
else
    compdef _kubectl_etcd_health kubectl-etcd_health
fi
