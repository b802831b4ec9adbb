# Writes the text $2 to the file $1, so that it outlasts a loss of power.
. ./lib/files.sh
write 600 root "$1" "$2"
