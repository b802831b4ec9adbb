package postgres

import (
	"cmp"
	_ "embed"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/api/backuppb"
	"waypoint/api/databasepb"
	"waypoint/database"
)

// The script of the members, and the parts that it includes.
var (
	//go:embed member.sh
	memberScript string
	//go:embed sessions.sh
	sessionsScript string
	//go:embed backup.sh
	backupScript string
	//go:embed checkpoint.sh
	checkpointScript string
	//go:embed import.sh
	importScript string
	//go:embed import.sql
	importFunctions string
	//go:embed dump_filter.py
	dumpFilter string
	//go:embed sql_scanner.py
	sqlScanner string
	//go:embed replica.sh
	replicaScript string
	//go:embed upgrade.sh
	upgradeScript string
)

// pythonHook has the placeholder @SERVER_NAME@.
//
//go:embed sitecustomize.py
var pythonHook string

// pythonDir is the directory in database.ConfigDir from which Patroni's Python loads pythonHook.
const pythonDir = "python"

// Files implements database.Engine.
func (e Engine) Files(db *databasepb.Database, secrets *databasepb.Secrets, lock database.Lock) map[string]string {
	spec := db.GetSpec()
	store := database.WithSecrets(spec.GetStore(), secrets)
	files := map[string]string{
		"member":          memberScript,
		"sessions.sh":     sessionsScript,
		"backup.sh":       backupScript,
		"checkpoint.sh":   checkpointScript,
		"replica.sh":      replicaScript,
		"upgrade.sh":      upgradeScript,
		"import.sh":       importScript,
		"transfer.sh":     database.TransferScript,
		"import.sql":      importFunctions,
		"dump_filter.py":  dumpFilter,
		"sql_scanner.py":  sqlScanner,
		"settings":        e.scriptSettings(db, secrets, lock),
		"patroni/all.yml": patroniConfig(db, secrets, lock),
		"sync.json":       e.Settings(spec, true),
		"async.json":      e.Settings(spec, false),
		"lock-ca.pem":     lock.CA,
		"lock-header":     "Authorization: " + secrets.GetLockToken() + "\n",
		"pgbackrest.conf": pgBackRestConfig(spec, store, "store-ca.pem", database.BackupsDir),
		"store-ca.pem":    store.GetCa(),
	}
	if lock.ServerName != "" {
		files[pythonDir+"/sitecustomize.py"] = strings.Replace(pythonHook, "@SERVER_NAME@", lock.ServerName, 1)
	}
	if origin := spec.GetOrigin(); origin != nil && db.GetState() == databasepb.State_STATE_CREATING {
		from := database.WithSecrets(origin.GetStore(), secrets)
		files["origin-ca.pem"] = from.GetCa()
		dir := database.OriginDir
		if id := origin.GetPredecessorId(); id != "" {
			dir += "/predecessors/" + url.PathEscape(id)
		}
		files["origin.conf"] = pgBackRestConfig(spec, from, "origin-ca.pem", dir)
	}
	return files
}

// DrainFiles implements database.Engine. Each member links its own file into Patroni's configuration. Only a
// synchronous replica is ever promoted, so the tag nosync is enough. The tag nofailover would also forbid the promotion
// of a replica that is still the synchronous one, and so the only one that has all writes.
//
// A current Patroni makes the replica with the highest sync_priority the synchronous one. The default is 1.
func (Engine) DrainFiles(db *databasepb.Database, draining []string, spare string) map[string]string {
	files := map[string]string{}
	for _, m := range db.GetSpec().GetPlacement().GetMembers() {
		isDraining := slices.Contains(draining, m.GetName())
		tags := object{"nosync": isDraining}
		if spare != "" && m.GetName() != spare && !isDraining {
			tags["sync_priority"] = 2
		}
		files["tags/"+m.GetName()+".yml"] = encode(object{"tags": tags})
	}
	return files
}

// scriptSettings returns the variables that the script and the supervisor read.
func (e Engine) scriptSettings(db *databasepb.Database, secrets *databasepb.Secrets, lock database.Lock) string {
	spec := db.GetSpec()
	listen := "0.0.0.0"
	apiPort := defaultAPIPort
	if port := spec.GetPlacement().GetHostPort(); port != 0 {
		listen = "127.0.0.1"
		apiPort = int(port) + 1
	}
	target := ""
	if at := spec.GetOrigin().GetAt(); at != nil {
		target = at.AsTime().Format("2006-01-02 15:04:05.000000+00")
	}
	var members []string
	for _, m := range spec.GetPlacement().GetMembers() {
		members = append(members, m.GetName())
	}
	creates := "" // the member that makes the first data
	if db.GetState() == databasepb.State_STATE_CREATING && len(members) > 0 {
		creates = members[0]
	}
	predecessor := "" // the database whose backups this one inherits
	if list := spec.GetOrigin().GetPredecessors(); len(list) > 0 && spec.GetOrigin().GetVolume() != "" {
		predecessor = url.PathEscape(list[len(list)-1].GetDatabaseId())
	}
	var text strings.Builder
	for _, pair := range [][2]string{
		{"listen", listen},
		{"port", strconv.Itoa(database.Port(e, spec))},
		{"api_port", strconv.Itoa(apiPort)},
		{"supervisor_port", strconv.Itoa(supervisorPort)},
		{"lock_addrs", strings.Join(lock.Addrs, " ")},
		{"lock_name", lock.ServerName},
		{"key_prefix", keyPrefix + db.GetId() + "/"},
		{"app_user", appUser(spec)},
		{"app_database", appDatabase(spec)},
		{"app_rights", appRights(spec)},
		{"app_password", secrets.GetPassword()},
		{"admin_password", secrets.GetAdminPassword()},
		{"replication_password", secrets.GetReplicationPassword()},
		{"members", strings.Join(members, " ")},
		{"bucket", spec.GetStore().GetBucket()},
		{"restore_target", target},
		{"restore_lsn", spec.GetOrigin().GetLsn()},
		{"restore_timeline", strconv.FormatUint(spec.GetOrigin().GetTimeline(), 10)},
		{"streamed", strconv.FormatBool(spec.GetOrigin().GetStreamed())},
		{"creates", creates},
		{"predecessor", predecessor},
		{"blocked_by", spec.GetBlockedBy()},
	} {
		fmt.Fprintf(&text, "%s=%s\n", pair[0], database.Quote(pair[1]))
	}
	return text.String()
}

// pgBackRestConfig returns the configuration for backups in a store, or in a directory if the store has no bucket.
// Archiving is asynchronous, so that a store which does not answer delays nothing; the script limits the backlog.
func pgBackRestConfig(spec *databasepb.Spec, store *backuppb.Store, caFile, dir string) string {
	const day = 24 * time.Hour
	keepDays := max(1, int64((spec.GetBackupKeep().AsDuration()+day-1)/day)) // rounded up
	lines := []string{
		"[db]",
		"pg1-path=" + dataDir,
		"pg1-socket-path=" + socketDir,
		fmt.Sprint("pg1-port=", database.Port(Engine{}, spec)),

		"[global:archive-push]",
		"archive-async=y",
		"process-max=4", // Segments are small, so the store's latency would limit a large import.
		"spool-path=/tmp/pgbackrest-spool",

		"[global]",
		"log-level-file=off",
		"log-level-console=off",
		"log-level-stderr=warn",
		"log-timestamp=n",
		"compress-type=zst",
		"repo1-bundle=y",
		"start-fast=y",
		"io-timeout=20",
		"repo1-retention-full-type=time",
		fmt.Sprint("repo1-retention-full=", keepDays),
	}
	endpoint, err := url.Parse(store.GetEndpoint())
	if store.GetBucket() == "" || err != nil {
		return strings.Join(append(lines, "repo1-path="+dir, ""), "\n")
	}
	lines = append(lines,
		"repo1-type=s3",
		"repo1-path=/"+store.GetPath(),
		"repo1-s3-bucket="+store.GetBucket(),
		"repo1-s3-region="+store.GetRegion(),
		"repo1-s3-endpoint="+endpoint.Hostname(),
		"repo1-storage-port="+cmp.Or(endpoint.Port(), "443"),
		"repo1-s3-key="+store.GetAccessKeyId(),
		"repo1-s3-key-secret="+store.GetSecretAccessKey(),
	)
	// Certificates do not cover a bucket with a dot as a part of the host name.
	if !strings.HasSuffix(endpoint.Hostname(), ".amazonaws.com") || strings.Contains(store.GetBucket(), ".") {
		lines = append(lines, "repo1-s3-uri-style=path")
	}
	if store.GetCa() != "" {
		lines = append(lines, "repo1-storage-ca-file="+database.ConfigDir+"/"+caFile)
	}
	if password := store.GetPassword(); password != "" {
		lines = append(lines, "repo1-cipher-type=aes-256-cbc", "repo1-cipher-pass="+password)
	}
	return strings.Join(append(lines, ""), "\n")
}
