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
// spares their disks. With five servers, a write waits for two copies, so all confirmers get each round. A copy confirms
// a small round as soon as its store has logged it. The rounds of a handover are applied at once.
//
// In a takeover, the copies first refuse further rounds from the old writer, and then say what they have. The next
// writer starts from the newest round, which to a database looks like a power cut. Until the old writer has stopped its
// apps, its containers are cut off from those of the other machines. A store that hangs counts as a lost machine, but
// one that is only slow does not.
//
// A volume's path exists only on its writer, and only after a server has said so in this boot. The type paths ensures
// that.
//
// # The steps of a write
//
//  1. The edge notes the generation of each volume of the workspace, and sends the request to the app.
//  2. agent/edge.exchange.hold keeps the app's answer back, and asks the machine service of each volume's writer.
//  3. There, writer.confirm issues a ticket. sender.update takes a round if the files have changed, and sends it to a
//     copy, where machine/btrfs.Volume.Append checks it and appends it to the store's log. Only a large round becomes a
//     snapshot at once, through "btrfs receive".
//  4. ledger.confirmed counts the ticket once enough of the volume's confirmers have the round. The answer leaves. No step
//     has used Raft. The answer to a read needs no ticket while isAllConfirmed holds.
//  5. Every 15 s, the copy applies its log to a working copy with internal/sendstream.Apply, and takes snapshots only
//     of the rounds that are still needed.
//
// # The steps of a takeover
//
//  1. On the leader, agent/leader/health.Judge finds that the writer's machine is lost. fsm/state/handover.Next raises
//     the volume's generation.
//  2. Each copy stops taking rounds of the old generation, applies its log, and reports its newest round. When the
//     confirmers that are up have reported, fsm/state/handover.World.chooseRound takes the newest one.
//  3. holder.handOver sends that round to the next writer, which makes its writable files from it.
//  4. The leader submits a job that moves the volume's label to the new writer's node, and the swarm starts the apps
//     there.
//  5. When the old writer hears of the generation, holder.stopWriting stops its apps and puts its files aside. Until
//     then the other machines drop the traffic of its containers.
//
// A planned move takes the same steps, but begins with the old writer's last round.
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
// A damaged copy is found by checker.keepScrubbing and Service.inspect. It is then rebuilt by sender.rebuild on the
// writer, and by machine/btrfs.Volume.Replace.
//
// # Room
//
// Two mechanisms keep a store from filling up: evict.go has old snapshots deleted, and quota.go restrains the volume
// that grows. A full volume keeps its writer. Its containers get a limit on the size of files, so that reading and
// deleting still work, and are stopped only if it grows on.
package copies
