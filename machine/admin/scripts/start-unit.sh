# Enables and starts the unit $1.
. ./lib/files.sh
launch start "$1"
