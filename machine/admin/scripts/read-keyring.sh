# Prints the root keyring of the data directory $1, and a dot that keeps the file's last newline.
cat "$1/root.keyring" && echo .
