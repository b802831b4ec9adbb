// Package copies keeps a machine's part of the volumes with copies. As a volume's writer, the machine sends rounds to
// the copies and confirms writes. As a copy, it stores the rounds. In a handover, it stops writing and says what it has.
// Package waypoint.copies in api/copiespb states the invariant that all of this keeps.
//
// It must not know how the cluster chooses writers and holders, how btrfs is driven, or Docker.
//
// # Rounds
//
// One machine is the volume's *writer*, and all apps that mount the volume run there. The other machines have *copies*.
// After a change, the writer takes a btrfs snapshot and sends them the difference. That is a *round*. One copy gets
// each round. While that copy keeps up, the others get small changes only every 15 seconds, which spares their disks.
//
// # Takeovers
//
// When the writer's machine has shown no sign of life for 7 seconds, or its store has failed, a copy takes over:
//
//  1. The copies refuse further rounds from the old writer, and say what they have.
//  2. The next writer gets the newest round, and the apps start there. For a database, this is like a start after a
//     power cut.
//  3. The requests that have waited go to the new instances. A request that was under way on the lost machine is
//     repeated only if that is safe.
//  4. Apps on the other machines get an error on their connections to the lost machine, and connect again.
//
// The synchronous volumes of a workspace that have the same writer return from one instant: if an app has synced a
// write to one volume before it wrote to another, a takeover does not keep only the later write. Unconfirmed writes can
// still return out of order in these cases:
//
//   - The volumes do not have the same current copies, the rounds of one of them fail, or a copy crashes with the
//     writer.
//   - Apps write to several volumes without a pause, and btrfs has not taken their rounds together within five attempts
//     or a second. The writer then uses the rounds as they are, and logs a warning. That is likelier with many busy
//     volumes, during a large write, and with older kernels such as Debian 12's.
//
// Until the old writer has stopped its apps, it gets no requests of the workspace, and its containers cannot reach
// those of the other machines.
//
// # Stores that hang
//
// A store hangs if a write to it waits, and its disks complete nothing for 30 seconds or no write for 90 seconds. A
// store that is only slow or busy does not hang, however long a round takes.
//
// The volumes of a store that hangs treat its machine as lost: a copy takes over from a writer, and nothing moves
// there. "waypoint status" names the machine. Look for the cause with "journalctl -k", and reboot the machine soon.
// Apps that wait for the disk cannot be stopped, so all containers of that machine may stay cut off until then. A store
// that answers again catches up by itself.
//
// # How damage is found
//
//   - The error counters of btrfs: every 5 seconds; a read that has failed, such as an app's.
//   - A scrub of the store: weekly; it reads about 1 GiB, pauses nine times as long, and goes on after a restart; bad
//     blocks that nobody reads.
//   - A comparison of one round between the writer and each copy: weekly, at half speed; differences in names, content,
//     modes and owners; times and extended attributes are not compared.
//
// The first scrub and comparison come after a day. A store that is over 80% full and has less than 3 GiB left is not
// scrubbed. After an error, the machine reads all of its volumes and their backups to find the files. "waypoint
// status", "waypoint volume list", the web UI and notifications name them.
//
// # What happens to a damaged holder
//
//   - A copy: It stops confirming, and gets all files and backups again. It keeps the old ones until the files have
//     arrived, so its store needs room for the volume once more. The repair is reported for an hour.
//   - The writer: The volume moves to a sound copy, which loses nothing. The old writer is then rebuilt.
//   - The writer, and no sound copy can take the volume: Nothing is rebuilt or deleted. The apps run, and the copies go
//     on confirming.
//   - A copy differs, but both machines can read the file: Nothing says which one is right. The copy is rebuilt from
//     the writer, and keeps what it had in a directory that the problem names. Check the files, and then remove that
//     directory with "btrfs subvolume delete". Until then, that copy is not compared again, and the volume gives up
//     none of its copies.
//
// A damaged copy takes over only if no sound one can run the apps. If it is the last current copy, it confirms as long
// as it keeps up.
//
// A bad block is copied only if the kernel has this fault, the block is not in the page cache, and no earlier round has
// read it. From then on, all newer blocks of that file are copied too. Any other bad block stops the copies that lack
// it, until you replace the file. So does one from before the machine service last started, or if a copy needs all
// files, or if your own file system keeps its data twice or on several devices.
//
// # When a volume is full
//
//   - Its "size", if its block has one: Its files are larger, before compression and without backups.
//   - The reserve of its writer's store: Only the reserve is left, and the volume has grown by a quarter of it since.
//     The next volume that grows gets a quarter of the rest. So a volume that hardly grows goes on, however large it
//     is.
//
// The reserve is a tenth of the store, at least 1 GiB and at most 10 GiB. A store below 3 GiB reserves a third.
//
// A full volume keeps its writer. The containers that can write to it get a limit on all of their files, as with
// "ulimit -f". That includes the commands of "waypoint exec".
//
//   - The volume is full: Writes beyond the first 64 KiB of a file fail with "File too large". A program that does not
//     ignore the signal SIGXFSZ ends. Reading and deleting work.
//   - It grows by another 4 MiB: All writes to files fail. Reading and deleting work.
//   - It grows by another sixteenth of the reserve, as when an app writes at each restart: Its apps are stopped, and
//     cannot start. A deployment goes back to the first stage.
//
// A copy whose store has less room than the writer's keeps at least a third of its reserve from the volume that grows.
// It falls behind, and catches up when the volume has shrunk or the store has room.
//
// Sizes are measured, so a volume passes its limit by what its apps write between two measurements. Near a limit these
// are a tenth of a second apart, and many seconds for a volume with millions of files. Files that are deleted but still
// open do not count, nor does metadata.
//
// # When a store fills up
//
// The room of a deleted file is free on all machines after one or two minutes, unless a backup or a fork has the file.
// While a copy is away, the other machines also keep the last round that it has.
//
// A machine has backups on the machines deleted when its store is over 80% full and has less than 50 GiB left, or when
// a round does not fit. A store up to 6 GiB begins earlier. They go in this order, oldest first and on all of their
// machines:
//
//  1. The hourly backups of all volumes.
//  2. The other backups of a volume that is full at the store's reserve, or whose round does not fit.
//  3. The other backups of its neighbors, but only when less than a quarter of the reserve is left. A volume that grows
//     is stopped long before that.
//
// "waypoint status" says for a day what was deleted, and "waypoint volume list" for a week. These always stay:
//
//   - each volume's newest backup, and the newest one that is hourly or from "backup now";
//   - the backup from before a volume's last deployment, and those from before restores;
//   - a backup that a running job needs, or that holds less than a thousandth of the store;
//   - the files that a former writer keeps aside.
package copies
