for link in /etc/systemd/system/*/* /run/systemd/generator*/*/* /usr/lib/systemd/system/*/*; do
    case $link in *.wants/* | *.requires/* | *.upholds/*) ;; *) continue ;; esac
    unit=${link##*/} parent=${link%/*}
    parent=${parent##*/}
    case $unit in *.swap | zramswap.service | zram-config.service | dphys-swapfile.service) ;; *) continue ;; esac
    [ ! -f "$link" ] || [ "/etc/systemd/system/$unit" -ef /dev/null ] || [ "/etc/systemd/system/${parent%.*}" -ef /dev/null ] ||
        grep -qx SourcePath=/etc/fstab "$link" || printf '%s\n' "$unit"
done
