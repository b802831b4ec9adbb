// Package copies keeps a machine's part of the volumes with copies. As a volume's writer, the machine sends rounds to
// the copies and confirms writes. As a copy, it stores the rounds. In a handover, it stops writing and says what it has.
// Package waypoint.copies in api/copiespb states the invariant that all of this keeps.
//
// It must not know how the cluster chooses writers and holders, how btrfs is driven, or Docker.
//
// # Rounds and takeovers
//
// All apps that mount a volume run on its writer. A round is a btrfs snapshot that the writer takes after a change, and
// sends as a difference. One copy gets each round. While it keeps up, the others get small changes less often, which
// spares their disks. A copy confirms a small round as soon as its store has logged it. The rounds of a handover are
// applied at once.
//
// In a takeover, the copies first refuse further rounds from the old writer, and then say what they have. The next
// writer starts from the newest round, which to a database looks like a power cut. Until the old writer has stopped its
// apps, its containers are cut off from those of the other machines. A store that hangs counts as a lost machine, but
// one that is only slow does not.
//
// # Clones
//
// A restore builds its files in a clone on the writer, while the apps serve. The clone then becomes a round that counts as
// older than all others, the copies get it as a difference to its origin, and a handover installs it like any snapshot.
//
// # Damage
//
// Three checks complement each other. The error counters of btrfs show reads that have failed, a scrub finds bad blocks
// that nobody reads, and a comparison of one round finds differences between the writer and a copy.
//
// A repair never gives up what may be the last good bytes. A damaged writer is rebuilt only after the volume has moved
// to a sound copy. If two machines have readable but different files, nothing says which is right, so the copy is
// rebuilt and keeps its files aside. A damaged copy takes over only if no sound one can run the apps.
//
// # Room
//
// Two mechanisms keep a store from filling up: evict.go has old snapshots deleted, and quota.go restrains the volume
// that grows. A full volume keeps its writer. Its containers get a limit on the size of files, so that reading and
// deleting still work, and are stopped only if it grows on.
package copies
