# Prints the file $1, if it exists.
[ ! -f "$1" ] || cat "$1"
