#compdef docker-inspect-run
# zsh completion for docker-inspect-run; load it with: source <(docker-inspect-run completion zsh)
_docker_inspect_run() {
    local line value help directive=0
    local -a described suffix
    for line in "${(@f)$(docker-inspect-run __complete "${(@)words[2,CURRENT]}" 2>/dev/null)}"; do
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
if [[ $funcstack[1] == _docker-inspect-run ]]; then
    _docker_inspect_run "$@"
else
    compdef _docker_inspect_run docker-inspect-run
fi
