# Lists what a machine keeps of Waypoint's data, in lines "KIND NAME PLACE".
[ ! -f /var/lib/waypoint-volumes/store.img ] || echo 'image - /var/lib/waypoint-volumes/store.img'
command -v docker >/dev/null || exit 0
. ./lib/objects.sh
for volume in $(ours volume ls); do
	docker volume inspect --format \
		'{{if index .Labels "waypoint.copies"}}copies {{.Name}} {{.Options.device}}{{else}}docker {{.Name}} {{.Mountpoint}}{{end}}' "$volume"
done
