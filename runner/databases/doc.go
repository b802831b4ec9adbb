// Package databases creates, changes, restores, replaces and destroys databases in the Docker engine of a runner, or in
// its swarm, and keeps apps from leaving their data. Each step is recorded before it is taken and can be repeated, so
// the next job finishes what a lost job has begun.
//
// Once a database runs, nothing here is needed: its members fail over, and the servers make its backups.
// The package must not know jobs beyond their fence, nor what distinguishes engines.
//
// # Changes to the block of a PostgreSQL database
//
// This is what "waypoint up" does with each change:
//
//   - You change "parameters" or "resources", add an extension, or choose another minor "version", such as
//     "17.6-bookworm": It restarts the members one at a time, the primary last. If a member is down, it leaves the
//     restarts to a later "up".
//   - You lower "max_connections", "max_locks_per_transaction", "max_prepared_transactions", "max_wal_senders" or
//     "max_worker_processes": After those restarts, it restarts PostgreSQL once more, this time on the primary first,
//     because a replica may not have a lower value than its primary. Writes pause during that restart.
//   - You change nothing, but run "up -force": It builds the database's image again, from the base image that the
//     engine has. If the new image differs, it restarts the members one at a time.
//   - The tag of the image has moved: Nothing. "waypoint update" takes the newest build, and restarts the members one
//     at a time.
//   - You choose an image with another C library, which sorts text differently: It refuses, because the indexes would
//     be wrong. Make a copy with "waypoint database restore -as=db2 -image=IMAGE", and replace the database with that
//     copy.
//   - You choose another major "version": It refuses until you have upgraded the database.
//   - The machine's Docker engine has joined a swarm: It moves the member to the swarm's network. The apps have no
//     database until the same "up" has deployed them in the swarm too, about a minute later. Versions of the apps from
//     before the swarm can never reach the database again.
//
// If you list "pg_stat_statements", "pgaudit" or "timescaledb", Waypoint also adds it to "shared_preload_libraries".
//
// An extension that you remove from the list stays in the image and in the databases, because your data or your backups
// may still need it.
//
// # Replacing a database
//
// In this example, the copy "db2" replaces the database "db".
//
// The copy gets the name, the address and the password of "db", in this workspace only. Running instances and older
// versions of the apps therefore use the copy without a new deployment, and you do not change the project file. The
// former database keeps running under the name "db-old".
//
//   - Open connections are cut, and the apps have no database until the members of the copy have restarted.
//   - Whatever the apps have written since the restore is only in "db-old".
//   - Each of the two databases keeps its own backups, in the folder that "waypoint database status" shows. Each also
//     keeps the names of its members, so the members of "db" are now named after "db2".
//
// If the command is interrupted, run it again. Repeating the command finishes the replacement, and never swaps the two
// databases back.
package databases
