search() { [ ! -e "$2" ] || grep -Hn "$@" || [ $? = 1 ] || exit; }
search . /etc/fstab
for unit in /etc/systemd/system/*.wants/*.mount /etc/systemd/system/*.requires/*.mount; do search ^Where= "$unit"; done
