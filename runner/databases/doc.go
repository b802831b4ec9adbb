// Package databases creates, changes, restores, replaces and destroys databases in the Docker engine of a runner, or in
// its swarm, and keeps apps from leaving their data. Each step is recorded before it is taken and can be repeated, so
// the next job finishes what a lost job has begun.
//
// Once a database runs, nothing here is needed: its members fail over, and the servers make its backups.
// The package must not know jobs beyond their fence, nor what distinguishes engines.
//
// # The creation of a database
//
// The example is a PostgreSQL database with three members in a swarm, created by "waypoint up".
//
//  1. Job.Apply chooses the machines, makes passwords and tokens, and builds the database's image.
//  2. The runner records the database before it starts any container (fsm.databaseCreate). A job that is interrupted
//     after this step therefore leaves nothing that the next job cannot find.
//  3. runner/databases/containers.Database.StartProxy starts the proxies through which apps reach the primary.
//     runner/databases/containers.Database.Start starts the first member alone.
//  4. The member's entrypoint attaches to a node like any instance. It waits for its configuration files, which the
//     node derives from the state with database/members.Config.
//  5. Patroni creates the data and takes the database's lock (database/lock.Server.txn). waypoint-member watches
//     Patroni and the lock from now on. The runner polls database/members.Status until the member is the primary.
//  6. The runner records that the data exists. From now on, no member may create an empty database.
//  7. The runner starts the other members, which copy the data from the primary.
//  8. When a replica runs, the runner switches on synchronous replication, and creates the extensions.
//  9. On the primary's home node, database/maintenance.Run finds that a backup is due, and runs it in the member. This
//     step needs no runner.
//
// When a copy replaces a database, the calls are Job.Replace, fsm.databaseReplace, target.renameAndConverge and
// runner/databases/containers.Database.ClaimAddress, in this order. In a swarm, the members of the copy keep running,
// and only the proxies are replaced: see target.switchProxies.
package databases
