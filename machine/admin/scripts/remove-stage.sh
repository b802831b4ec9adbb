# Removes the directory $1 with the staged programs.
rm -rf "$1"
