rm -f "$@"
