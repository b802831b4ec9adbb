# Prints the files of the data directory $1 that are not secret.
. ./lib/show.sh
[ -d "$1" ] || exit 0
# shellcheck disable=SC2012 # The names are only compared with known ones.
ls -A "$1" | show files
for name in node.json pending.json addresses.json node.crt; do file $name "$1/$name"; done
