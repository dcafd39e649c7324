owner=$(stat -c %u "$1") &&
find -H "$2" "$3" -maxdepth 1 -ignore_readdir_race \( -path "$2" -o -path "$3" -o -name db -o -name '*.wal' \) \
    \( ! -uid "$owner" -o ! -perm -600 \) -print -quit
