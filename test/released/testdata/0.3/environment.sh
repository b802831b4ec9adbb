# Uses the environment variables that this release added. Those of servers, runners and machine services are in
# settings.txt, and json.sh has those of previews.

# The entrypoint warns about an invalid option, so it reads it, and takes a valid one without a word.
for option in WAYPOINT_ENTRYPOINT_{YIELD=0,RESTARTED=1,MAY_EXIT=true}; do
	env "${option%=*}=wrong" waypoint-entrypoint true 2>&1 | grep "${option%=*}: "
	test -z "$(env "$option" waypoint-entrypoint true 2>&1 | grep "${option%=*}: ")"
done
