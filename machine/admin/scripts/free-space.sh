# Prints how many kibibytes are free for the directory $1.
df -Pk "$1" | { read -r _ && read -r _ _ _ kib _ && echo "free=$kib"; }
