# shellcheck disable=SC2015 # A failure of any step is cleaned up.
head -c "$1" >"$0.new" && chmod 700 "$0.new" && "$0.new" version >/dev/null && mv "$0.new" "$0" || rm -f "$0.new"
