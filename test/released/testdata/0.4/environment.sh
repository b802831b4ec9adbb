# Uses the environment variables that this release added. Those of servers, runners and machine services are in
# settings.txt.

# The entrypoint warns about an invalid option, so it reads it, and takes a valid one without a word.
for option in WAYPOINT_ENTRYPOINT_{APP_PORT=8080,OWN_ADDRESS=true,OOM_SCORE_ADJ=1000}; do
	env "${option%=*}=wrong" waypoint-entrypoint true 2>&1 | grep "${option%=*}: "
	test -z "$(env "$option" waypoint-entrypoint true 2>&1 | grep "${option%=*}: ")"
done
WAYPOINT_ENTRYPOINT_OOM_SCORE_ADJ=1000 waypoint-entrypoint cat /proc/self/oom_score_adj | grep -x 1000

# These have no invalid values.
for name in WAYPOINT_ENTRYPOINT_{SERVERS_FILE,KEPT_FILES}; do
	waypoint-entrypoint --help | grep "$name"
done
