# The program completes its own command line.
complete -C waypoint waypoint
