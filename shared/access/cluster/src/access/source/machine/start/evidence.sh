if ! log=$({ journalctl -qb -o cat -n 5000 -u "$1"; } 2>/dev/null) || [ -e "$2" ]; then [ -n "$log" ] || log=$(tail -n 5000 "$2") || exit; fi
printf '%s\n' "$log" | grep -aE "$3" | tail -n 20
