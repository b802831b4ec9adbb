# Prints the names of the running containers that use the given volumes.
for volume; do docker ps --filter "volume=$volume" --format '{{.Names}}'; done
