# "show KEY" prints its input, and "file KEY PATH" a file, with the key before each line.
show() { while IFS= read -r line || [ -n "$line" ]; do printf '%s=%s\n' "$1" "$line"; done; }
file() { [ ! -f "$2" ] || show "$1" <"$2"; }
