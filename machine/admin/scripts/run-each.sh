# Runs each argument as a command, whose words are its lines. Nothing in a word is expanded.
set -f
IFS='
'
for command; do $command; done
