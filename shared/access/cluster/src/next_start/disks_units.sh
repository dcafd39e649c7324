for unit in /etc/systemd/system/*.mount /run/systemd/generator*/*.mount /usr/lib/systemd/system/*.mount; do
    [ ! -f "$unit" ] || grep -qx SourcePath=/etc/fstab "$unit" || grep -HnE '^ *(What|Where) *=' "$unit" || [ $? = 1 ] || exit
done
