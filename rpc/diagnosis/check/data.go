package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"waypoint/api/apppb"
	"waypoint/internal/amount"
	"waypoint/rpc/diagnosis/inventory"
)

const (
	useBucket   = `run "waypoint backup setup s3://BUCKET/PATH"`
	growMembers = `it gets three members at the next "waypoint up" in a swarm of three machines`
	awaitMember = `wait for its other members, or repair them: see "waypoint database status"`
)

func (k *checker) checkDatabase(db inventory.Database) {
	name := inventory.Title("database", db.Ref)
	k.checkBackup(name, db.Ref, db.Backup)
	if len(db.Members) == 1 {
		machine := db.Members[0].Machine
		k.add(machine, outage(SingleMember, db.Ref, name+" stops: it has one member", growMembers))
		k.add(machine, loss(SingleMember, db.Ref, name+" has one copy"+k.databaseFallback(db), growMembers))
		return
	}
	for _, member := range db.Members {
		k.checkMember(db, member)
	}
}

// checkMember is for a member of a database that has several.
func (k *checker) checkMember(db inventory.Database, member inventory.Member) {
	name := inventory.Title("database", db.Ref)
	others := slices.DeleteFunc(slices.Clone(db.Members), func(m inventory.Member) bool {
		return m.Machine == member.Machine || !m.Serves()
	})
	hasStandby := slices.ContainsFunc(others, func(m inventory.Member) bool { return m.Standby })
	stops := func(why string) { k.add(member.Machine, outage(NoSyncReplica, db.Ref, name+why, awaitMember)) }
	switch {
	case !db.HasPrimary():
		stops(" has no primary now, and may need this member to get one")
	case !member.Serves():
	case member.Primary && len(others) == 0:
		stops(" stops: its primary is here, and no replica works")
		k.add(member.Machine, loss(NoSyncReplica, db.Ref, name+" has one current copy"+k.databaseFallback(db), awaitMember))
	case member.Primary && !hasStandby:
		stops(" stops: its primary is here, and no replica is in sync")
	case db.NeedsReplica && len(others) < 2:
		stops(" takes no writes: its primary needs a replica, and none would be left")
	case member.Primary && db.Asynchronous:
		text := name + " fails over, but can lose its last writes: it replicates asynchronously"
		k.add(member.Machine, note(AsyncReplication, db.Ref, text, "keep what must never be lost in PostgreSQL"))
	}
}

// databaseFallback ends a sentence with what is left of a database without its members.
func (k *checker) databaseFallback(db inventory.Database) string {
	if db.Backup.Bucket == "" || db.Backup.At.IsZero() {
		return ", and no backup in a bucket"
	}
	return fmt.Sprintf(": what has not reached %s is lost (the newest backup is %s old)",
		db.Backup.Bucket, k.age(db.Backup))
}

// checkVolume is for a plain volume.
func (k *checker) checkVolume(volume inventory.Volume) {
	name := inventory.Title("volume", volume.Ref)
	text := name + " has one copy" + k.volumeFallback(volume)
	if backupPlace(volume) == "" {
		k.add(volume.Machine, loss(Volume, volume.Ref, text, cmp.Or(volume.Backup.Problem, useBucket)))
		return
	}
	remedy := "set copies = 3 in its block, back it up more often, or keep the data in a database"
	k.add(volume.Machine, loss(Volume, volume.Ref, text, remedy))
	k.checkBackup(name, volume.Ref, volume.Backup)
}

// volumeFallback ends a sentence with what is left of a volume without its machine.
func (k *checker) volumeFallback(volume inventory.Volume) string {
	place := backupPlace(volume)
	if place == "" {
		return ", and no backup elsewhere"
	}
	return fmt.Sprintf(": what was written since its backup %s ago, which is %s, is lost", k.age(volume.Backup), place)
}

// backupPlace says where a volume's newest backup is. It returns "" if there is none beside the volume's machine.
func backupPlace(volume inventory.Volume) string {
	backup := volume.Backup
	keepers := slices.DeleteFunc(slices.Clone(backup.Keepers), func(host string) bool { return host == volume.Machine })
	switch {
	case backup.At.IsZero():
		return ""
	case backup.Bucket != "":
		return "in " + backup.Bucket
	case len(keepers) > 0:
		return "on " + enumerate(keepers, "and")
	}
	return ""
}

// checkBackup notes what makes backups useless when all machines are lost.
func (k *checker) checkBackup(name string, ref *apppb.Ref, backup inventory.Backup) {
	if backup.Bucket == "" && !backup.LeftOut {
		k.addGeneral(note(NoOutsideBackup, ref, name+" has no backup outside the cluster", useBucket))
	}
	if backup.Problem != "" {
		k.addGeneral(note(BackupProblem, ref, name+": "+backup.Problem, `see "waypoint status"`))
	}
}

func (k *checker) age(backup inventory.Backup) string {
	return amount.Span(max(k.Now.Sub(backup.At), time.Second))
}
