# Takes the paths and texts of runner.hcl and runner.env, whether the runner uses Docker, and a move's marker. The token
# is written last, because it tells the next run that the runner is set up.
. ./lib/files.sh
rewrite "$1" "$2"
if [ "$5" = true ] && ! id -nG waypoint-runner | grep -qw docker; then usermod -aG docker waypoint-runner; fi
rm -f "$6"
write 600 root "$3" "$4"
launch restart waypoint-runner.service
