# Prints an admin's token. It takes the program, the data directory, whether the first token will do, and a lifetime.
if [ "$3" = true ] && [ -s "$2/admin.token" ]; then cat "$2/admin.token"
else "$1" operator token recover -data-dir="$2" -lifetime="$4" </dev/null
fi
