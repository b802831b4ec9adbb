# Runs the probe of the program $1.
"$1" machine probe
