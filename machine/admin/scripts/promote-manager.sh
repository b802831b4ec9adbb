# Makes the machine $1 a manager of the swarm.
docker node promote -- "$1"
