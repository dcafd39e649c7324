# fish completion for kubectl-etcd_health; load it with: kubectl-etcd_health completion fish | source
function _kubectl_etcd_health
    set -l words (commandline -opc) (commandline -ct)
    set -l flag (string match -r -- '^--[^=]+=' $words[-1])
    set -l lines (command kubectl-etcd_health __complete $words[2..-1] 2>/dev/null)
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
complete -c kubectl-etcd_health -f -a '(_kubectl_etcd_health)'
