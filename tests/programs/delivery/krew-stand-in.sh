#!/bin/sh
# A stand-in for krew. It verifies the checksum, unpacks into the store and links the binary under
# the plugin's name with underscores, as krew v0.4.5 does.
set -eu
root=$HOME/.krew
link() { echo "$root/bin/kubectl-$(echo "$1" | tr - _)"; }
field() { sed -n "s/^ *$1: //p" "$manifest" | head -n 1; }
case $1 in
version) echo stand-in ;;
uninstall) test -d "$root/index/default" && rm -r "$root/store/$2" "$(link "$2")" ;;
install)
    manifest=${2#--manifest=} archive=${3#--archive=}
    store=$root/store/$(field name)/$(field version)
    if [ -d "$store" ]; then echo "it is already installed" >&2; exit; fi
    echo "$(field sha256)  $archive" | sha256sum --check --quiet
    mkdir -p "$store" "$root/bin"
    tar -xzf "$archive" -C "$store"
    ln -s "$store/$(field bin)" "$(link "$(field name)")"
    ;;
*) exit 1 ;;
esac
