package postgres

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"waypoint/api/databasepb"
	"waypoint/database"
)

const (
	dataDir         = database.DataDir + "/postgres"
	socketDir       = "/tmp"
	replicationUser = "replicator"
	// keyPrefix is before the database's ID in the names of Patroni's keys.
	keyPrefix = "/service/"
	// apiWorkers is how many connections Patroni's API serves at a time. Each connection holds a worker for as long as
	// it is open, and since Patroni 4.1.1 there are five workers by default. The proxies cut off a primary whose API
	// does not answer.
	apiWorkers = 128
)

// object is a part of Patroni's configuration. The configuration is YAML, of which JSON is a subset.
type object = map[string]any

func encode(o object) string {
	text, _ := json.MarshalIndent(o, "", "  ") // an object has only strings, numbers and collections
	return string(text) + "\n"
}

// Settings implements database.Engine: they are Patroni's dynamic configuration.
func (Engine) Settings(spec *databasepb.Spec, synchronous bool) string {
	return encode(dynamicConfig(spec, synchronous))
}

// dynamicConfig returns what Patroni keeps in the lock.
func dynamicConfig(spec *databasepb.Spec, synchronous bool) object {
	parameters := object{}
	for name, value := range wantedParameters(spec) {
		parameters[name] = value
	}
	maps.Copy(parameters, fixedParameters())
	if spec.GetDisposable() {
		parameters["archive_mode"] = "off"
		parameters["archive_timeout"] = "0"
		// A copied subscription would take changes away from the original, which uses the same slot of the publisher.
		parameters["max_logical_replication_workers"] = "0"
	}
	maxLag := int64(1 << 20) // Patroni's default, in bytes
	if synchronous {
		// The synchronous replica has all confirmed writes, and must take over however many unconfirmed ones it lacks.
		maxLag = 1 << 60
	}
	config := object{
		// The ttl is the shortest that Patroni allows. It must cover loop_wait and twice retry_timeout. Package
		// database/supervisor/witness ends the lock of a lost primary sooner.
		"ttl":           20,
		"loop_wait":     2,
		"retry_timeout": 9,
		// A primary that has lost the servers goes on for as long as it reaches all other members.
		"failsafe_mode": true,
		// After a crash, as on a full disk, a replica takes over instead of waiting for a restart.
		"primary_start_timeout":   0,
		"maximum_lag_on_failover": maxLag,
		"synchronous_mode":        synchronous,
		"synchronous_mode_strict": synchronous,
		"postgresql": object{
			"use_pg_rewind": true,
			"remove_data_directory_on_rewind_failure":     true,
			"remove_data_directory_on_diverged_timelines": true,
			"parameters": parameters,
		},
	}

	// Patroni waits for fewer replicas while there are no more, and for one even then. It promotes any of them.
	// See https://patroni.readthedocs.io/en/latest/replication_modes.html#synchronous-replication-factor.
	if count := spec.GetPlacement().GetSyncReplicas(); count > 1 {
		config["synchronous_node_count"] = count
	}
	return config
}

func fixedParameters() object {
	return object{
		"archive_mode":    "on",
		"archive_timeout": "60s",
		// pgBackRest insists on finding its own name in the command.
		"archive_command": script("pgbackrest-push") + " %p",
		// Writes wait for a dead synchronous replica, and a replica follows a dead primary, until these timeouts have
		// passed.
		"wal_sender_timeout":          "8s",
		"wal_receiver_timeout":        "10s",
		"wal_retrieve_retry_interval": "500ms",
		"unix_socket_directories":     socketDir,
		"password_encryption":         "scram-sha-256",
	}
}

// reserved reports whether users must not set a parameter.
func reserved(name string) bool {
	_, fixed := fixedParameters()[name]
	return fixed || slices.Contains([]string{
		"synchronous_commit", "synchronous_standby_names", "fsync", "full_page_writes", "hot_standby",
		"wal_log_hints", "wal_keep_size", "max_slot_wal_keep_size", "max_wal_size",
		"listen_addresses", "port", "data_directory", "hba_file", "archive_library",
	}, name)
}

// patroniConfig returns what is the same for all members. The start script adds the rest.
func patroniConfig(db *databasepb.Database, secrets *databasepb.Secrets, lock database.Lock) string {
	login := func(user, password string) object { return object{"username": user, "password": password} }
	return encode(object{
		"scope":     db.GetId(),
		"namespace": keyPrefix,
		"log":       object{"level": "WARNING", "traceback_level": "DEBUG"},
		"etcd3": object{
			"protocol": "https",
			"hosts":    lock.Addrs,
			"cacert":   database.ConfigDir + "/lock-ca.pem",
			"username": db.Name(),
			"password": secrets.GetLockToken(),
		},
		"restapi": object{
			"authentication":   login("patroni", secrets.GetAdminPassword()),
			"thread_pool_size": apiWorkers,
		},
		"watchdog":  object{"mode": "off"}, // containers have no such device; see record_renewals in member.sh
		"bootstrap": bootstrap(db),
		"postgresql": object{
			"data_dir":        dataDir,
			"pgpass":          database.ConfigDir + "/pgpass",
			"use_unix_socket": true,
			"authentication": object{
				"superuser":   login(adminUser, superuserPassword(db.GetSpec(), secrets)),
				"replication": login(replicationUser, secrets.GetReplicationPassword()),
			},
			"pre_promote": script("create-slots"),
			"basebackup":  object{"checkpoint": "fast"},
			"pg_hba":      accessRules(db.GetSpec()),
		},
	})
}

// accessRules returns the lines of pg_hba.conf. A blocked database admits no clients at all, because any session can
// leave the read-only mode, and no privilege or limit applies to superusers.
func accessRules(spec *databasepb.Spec) []string {
	users := "all"
	if spec.GetBlockedBy() != "" {
		users = replicationUser
	}
	return []string{
		"local all all trust",
		"host all " + users + " all scram-sha-256",
		"host replication " + replicationUser + " all scram-sha-256",
	}
}

// script returns the command line of an action for Patroni.
func script(action string) string { return strings.Join(database.Command(action), " ") }

// bootstrap says what a member does that has no data and finds none elsewhere.
func bootstrap(db *databasepb.Database) object {
	// The first member begins alone, so its writes cannot wait for a replica.
	o := object{"dcs": dynamicConfig(db.GetSpec(), false), "post_bootstrap": script("create-app")}
	switch {
	case db.GetState() != databasepb.State_STATE_CREATING:
		// The lock may have lost its keys, as in a restore of the servers. An empty primary would look like a database.
		o["dcs"] = dynamicConfig(db.GetSpec(), len(db.GetSpec().GetPlacement().GetMembers()) > 1)
		o["method"] = "refuse"
		o["refuse"] = object{"command": script("refuse"), "no_params": true}
	case db.GetSpec().GetOrigin() != nil:
		o["method"] = "restore"
		o["restore"] = object{"command": script("restore"), "no_params": true, "keep_existing_recovery_conf": true}
	default:
		// At each point of the journal, commits wait until the replica has got the unused rest of a segment.
		smallSegments := object{"wal-segsize": "1"}
		o["initdb"] = []any{"data-checksums", object{"encoding": "UTF8"}, smallSegments}
	}
	return o
}
