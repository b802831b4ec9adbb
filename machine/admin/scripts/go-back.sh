# Runs the script "restore" in the directory $1.
. ./disarm-guard.sh
"$1/restore"
