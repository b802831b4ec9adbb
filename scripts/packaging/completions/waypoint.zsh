#compdef waypoint
# The program completes its own command line.
local line="${words[1,CURRENT-1]} $PREFIX"
local -a found=(${(f)"$(COMP_LINE=$line waypoint)"})
compset -P '-*='
compadd -- ${found:#*/}
compadd -S '' -- ${(M)found:#*/}
