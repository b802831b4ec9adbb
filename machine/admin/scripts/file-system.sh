# Prints the type of the file system of the directory $1, if that exists.
[ ! -d "$1" ] || stat -f -c %T "$1"
