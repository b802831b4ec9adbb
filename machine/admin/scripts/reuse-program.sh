# Copies the program $1 to $2 if its SHA-256 hash is $3.
if [ -f "$1" ] && [ "$(sha256sum <"$1")" = "$3  -" ]; then cp "$1" "$2" && echo reused; fi
