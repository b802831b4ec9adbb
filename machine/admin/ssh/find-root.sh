# Prints how the user becomes root, or what sudo has against that.
if [ "$(id -u)" = 0 ]; then echo root
elif ! command -v sudo >/dev/null; then echo missing
elif said=$(sudo -n sh -c : 2>&1); then echo sudo
else echo "$said"
fi
