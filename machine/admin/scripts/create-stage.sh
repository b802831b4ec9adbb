# Makes $1 an empty directory for the staged programs.
rm -rf "$1" && mkdir -m 700 "$1" "$1/bin"
