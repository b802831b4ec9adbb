# The program completes its own command line. Of -flag=value it prints only the value.
function __complete_waypoint
    set -lx COMP_LINE (commandline -cp)
    set -l flag (string match -r -- '^-[^=]*=' (commandline -ct))
    for word in (waypoint)
        echo "$flag$word"
    end
end
complete -f -c waypoint -a "(__complete_waypoint)"
