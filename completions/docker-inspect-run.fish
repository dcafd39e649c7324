# fish completion for docker-inspect-run; load it with: docker-inspect-run completion fish | source
function _docker_inspect_run
    set -l words (commandline -opc) (commandline -ct)
    set -l flag (string match -r -- '^--[^=]+=' $words[-1])
    set -l lines (command docker-inspect-run __complete $words[2..-1] 2>/dev/null)
    # cobra's directive without 4, and nothing else: fish's own file names.
    if test "$lines" = :0
        set -l word (string replace -r -- '^--[^=]+=' '' $words[-1])
        set lines (complete -C "'' $word")
    end
    for line in $lines
        string match -qr '^:[0-9]+$' -- $line; and continue
        printf "%s%s\n" "$flag" $line
    end
end
complete -c docker-inspect-run -f -a '(_docker_inspect_run)'
