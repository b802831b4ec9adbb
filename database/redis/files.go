package redis

import (
	"cmp"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/api/backuppb"
	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/database/inapp"
)

// The script of the members, and the parts that it includes.
var (
	//go:embed member.sh
	memberScript string
	//go:embed backup.sh
	backupScript string
)

// These parts supervise a member whose image lacks waypoint-member. Runners no longer add that program to an image of
// Redis, so every member with a new image depends on them, as after a restore with -image.
var (
	//go:embed supervise.sh
	superviseScript string
	//go:embed sentinel.sh
	sentinelScript string
	//go:embed publish.sh
	publishScript string
)

// noPassword opens the backups of a store without a password, since restic insists on a password. Never change it.
const noPassword = "waypoint"

// forwarderConfig begins the configuration of the HAProxy through which a member reaches the others.
// The supervisor adds the rest.
// Like the apps' proxy, it keeps the last address of a name that vanishes.
const forwarderConfig = `global
  nbthread 1
  maxconn 128

resolvers engine
  nameserver engine 127.0.0.11:53
  timeout resolve 1s
  hold nx 24d
  hold other 24d
  hold refused 24d
  hold timeout 24d

defaults
  mode tcp
  timeout connect 2s
  timeout client 24d
  timeout server 24d
  option tcpka
  clitcpka-idle 60s
  retries 0
  default-server inter 1s rise 1 fall 4 on-marked-down shutdown-sessions resolve-prefer ipv4 init-addr none

`

// Files implements database.Engine.
func (e Engine) Files(db *databasepb.Database, secrets *databasepb.Secrets, lock database.Lock) map[string]string {
	files := map[string]string{
		"member":        memberScript,
		"backup.sh":     backupScript,
		"supervise.sh":  superviseScript,
		"sentinel.sh":   sentinelScript,
		"publish.sh":    publishScript,
		"import.sh":     inapp.RedisImportScript,
		"transfer.sh":   database.TransferScript,
		"settings":      e.scriptSettings(db, secrets, lock),
		"redis.conf":    e.redisConfig(db, secrets),
		"sentinel.conf": sentinelConfig(secrets),
		"forwarder.cfg": forwarderConfig,
		"lock-ca.pem":   lock.CA,
		"lock-header":   "Authorization: " + secrets.GetLockToken() + "\n",
		"store":         storeSettings(database.WithSecrets(db.GetSpec().GetStore(), secrets), "store-ca.pem"),
		"store-ca.pem":  db.GetSpec().GetStore().GetCa(),
	}
	if origin := db.GetSpec().GetOrigin(); origin != nil {
		files["origin-store"] = storeSettings(database.WithSecrets(origin.GetStore(), secrets), "origin-ca.pem")
		files["origin-ca.pem"] = origin.GetStore().GetCa()
	}
	return files
}

// DrainFiles implements database.Engine. The supervisor reads the file, and knows only one name.
func (Engine) DrainFiles(_ *databasepb.Database, draining []string, _ string) map[string]string {
	return map[string]string{"draining": cmp.Or(draining...) + "\n"}
}

// assignments returns lines for a shell.
func assignments(prefix string, values map[string]string) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(&text, "%s%s=%s\n", prefix, name, database.Quote(values[name]))
	}
	return text.String()
}

// scriptSettings returns the variables that the script and the supervisor read.
func (e Engine) scriptSettings(db *databasepb.Database, secrets *databasepb.Secrets, lock database.Lock) string {
	spec := db.GetSpec()
	origin := spec.GetOrigin()
	creating := ""
	if db.GetState() == databasepb.State_STATE_CREATING {
		creating = "yes"
	}
	target := "" // in nanoseconds since 1970
	if at := origin.GetAt(); at != nil {
		target = fmt.Sprintf("%d%09d", max(1, at.GetSeconds()), at.GetNanos())
	}
	keepHours := max(1, int64((spec.GetBackupKeep().AsDuration()+time.Hour-1)/time.Hour)) // rounded up
	return assignments("", map[string]string{
		"id":                   db.GetId(),
		"port":                 strconv.Itoa(database.Port(e, spec)),
		"members":              strconv.Itoa(len(spec.GetPlacement().GetMembers())),
		"creating":             creating,
		"proxy_user":           proxyUser(db),
		"lock_addrs":           strings.Join(lock.Addrs, " "),
		"lock_name":            lock.ServerName,
		"app_password":         secrets.GetPassword(),
		"admin_password":       secrets.GetAdminPassword(),
		"replication_password": secrets.GetReplicationPassword(),
		"repository":           repository(spec.GetStore()),
		"keep_hours":           fmt.Sprint(keepHours),
		"origin":               origin.GetName(),
		"origin_repository":    repository(origin.GetStore()),
		"restore_target":       target,
		"streamed":             strconv.FormatBool(origin.GetStreamed()),
	})
}

// repository returns restic's name for the backups in a store, or "" if the store has no bucket.
func repository(store *backuppb.Store) string {
	if store.GetBucket() == "" {
		return ""
	}
	return "s3:" + store.GetEndpoint() + "/" + store.GetBucket() + "/" + store.GetPath()
}

// storeSettings returns what the script runs before restic. Old releases of restic take certificates only as an
// argument.
func storeSettings(store *backuppb.Store, caFile string) string {
	text := assignments("export ", map[string]string{
		"RESTIC_PASSWORD":       cmp.Or(store.GetPassword(), noPassword),
		"AWS_DEFAULT_REGION":    store.GetRegion(),
		"AWS_ACCESS_KEY_ID":     store.GetAccessKeyId(),
		"AWS_SECRET_ACCESS_KEY": store.GetSecretAccessKey(),
	})
	if store.GetCa() != "" {
		text += `set -- "$@" --cacert=` + database.ConfigDir + "/" + caFile + "\n"
	}
	return text
}

// user returns the line that defines a user of Redis. The line has only the hash of the password.
func user(name, password, rights string) string {
	return fmt.Sprintf("user %s on #%x %s", name, sha256.Sum256([]byte(password)), rights)
}

// redisConfig returns what is the same for all members. The supervisor adds the rest.
func (e Engine) redisConfig(db *databasepb.Database, secrets *databasepb.Secrets) string {
	spec := db.GetSpec()
	listen := "0.0.0.0"
	if spec.GetPlacement().GetHostPort() != 0 {
		listen = "127.0.0.1"
	}
	// The user's parameters follow these defaults, and so override them.
	lines := []string{
		"loglevel warning",
		"appendfsync everysec",
		"repl-backlog-size 16mb", // so that a replica that was away for a moment needs no full copy
		"repl-diskless-sync-delay 0",
		"rdbcompression no", // restic compresses, and finds more duplicates in uncompressed snapshots
	}
	for _, name := range slices.Sorted(maps.Keys(spec.GetParameters())) {
		lines = append(lines, name+" "+cmp.Or(spec.GetParameters()[name], `""`))
	}
	const appRights = "~* &* +@all -@admin +client|list +slowlog|get"
	apps := user(appUser, secrets.GetPassword(), appRights)
	if spec.GetLogin().GetNoPassword() {
		apps = "user " + appUser + " on nopass " + appRights
		lines = append(lines, "protected-mode no") // Otherwise Redis would admit only its own machine.
	}
	return strings.Join(append(lines,
		"bind "+listen,
		fmt.Sprint("port ", database.Port(e, spec)),
		"dir "+database.DataDir+"/redis",
		"appendonly yes",
		`save ""`,
		"min-replicas-max-lag 3", // a primary that is cut off refuses writes before Sentinel replaces it
		"replica-priority 0",     // only the supervisor makes a replica eligible
		"replica-announce-ip 127.0.0.1",
		"masteruser member",
		"masterauth "+secrets.GetReplicationPassword(),
		apps,
		user(adminUser, secrets.GetAdminPassword(), "~* &* +@all"),
		user("member", secrets.GetReplicationPassword(), "~* &* +@all"),
		"user "+proxyUser(db)+" off nopass -@all +role", "",
	), "\n")
}

// sentinelConfig returns what follows the line "sentinel monitor". After an election without a winner, the next
// election begins when twice the failover-timeout has passed.
func sentinelConfig(secrets *databasepb.Secrets) string {
	password := secrets.GetReplicationPassword()
	return strings.Join([]string{
		"bind 0.0.0.0",
		"dir /tmp",
		"loglevel warning",
		"user default off",
		user("member", password, "~* &* +@all"),
		"sentinel sentinel-user member",
		"sentinel sentinel-pass " + password,
		"sentinel announce-ip 127.0.0.1",
		"sentinel auth-user db member",
		"sentinel auth-pass db " + password,
		"sentinel down-after-milliseconds db 5000",
		"sentinel failover-timeout db 5000",
		"sentinel parallel-syncs db 2",
		"",
	}, "\n")
}
