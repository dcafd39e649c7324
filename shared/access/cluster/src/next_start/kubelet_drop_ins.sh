cd / && find "$1/" -name '*.conf' ! -type d
