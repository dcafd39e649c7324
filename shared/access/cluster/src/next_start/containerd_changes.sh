date +%s.%N && cat /proc/uptime "/proc/$1/stat" || exit
[ ! -d "${2%/*}" ] || cd "${2%/*}" || exit
shift
IFS=
for pattern; do for file in $pattern; do
    [ -e "$file" ] || file=$(dirname "$file")
    [ ! -e "$file" ] || stat -Lc '%Z %n' "$file" || exit
done; done
