# Writes its input through the command $3 to the program $1, which must have $2 bytes.
part=$1.$$
$3 >"$part"
[ "$(wc -c <"$part")" -eq "$2" ] || { echo "the copy is incomplete" >&2; exit 1; }
chmod 755 "$part"
mv -f "$part" "$1"
