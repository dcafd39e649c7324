[ $# = 0 ] || realpath -m -- "$@"
