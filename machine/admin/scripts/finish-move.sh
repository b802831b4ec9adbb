# Removes the marker and the drop-in of a move into the mesh.
rm -f "$@"
sync
systemctl daemon-reload
