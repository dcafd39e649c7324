stat -Lc %d -- "$0" || exit
lsblk -nrso NAME,TYPE "$(findmnt -nvo SOURCE -T "$0" | tail -n 1)" | grep ' disk$'; true
