# Writes its input to the file $1, in a directory that only the server's user can enter.
umask 077
mkdir -p "${1%/*}"
cat >"$1"
chgrp waypoint "${1%/*}" "$1"
chmod 710 "${1%/*}"
chmod 640 "$1"
