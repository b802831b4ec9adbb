# Writes the text $2 to $1, the marker of a move into the mesh.
. ./lib/files.sh
write 600 root "$1" "$2"
