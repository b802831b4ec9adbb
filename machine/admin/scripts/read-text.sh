# Prints the file $1, if it exists and is text. A compiled program may be for another CPU.
if grep -Iqs . "$1"; then cat "$1"; fi
