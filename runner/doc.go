// Package runner executes jobs: it stays attached to a node, receives jobs and
// runs the stages of the project file through plugins.
//
// An attempt continues if the stream breaks and resumes on another node. It stops, by
// the clock of this machine, if its lease could not be renewed in time. The runner knows
// plugins only by their interfaces.
//
// # When a runner is lost
//
//   - The runner was given a job, but has not started it within 6 s: The job goes to another runner.
//   - The runner was building, and the cluster has had no contact with it for 17 s: The build is queued again.
//   - The runner was deploying or rolling back, and the cluster has had no contact with it for 17 s: The job fails,
//     because it is not safe to repeat. The cluster queues a cleanup job.
//   - The runner was in an atomic update, before its commit: The job fails. The cluster queues a job that returns all
//     data and versions, on the same runners as a cleanup job.
//
// The cleanup job removes the new version, returns its files if they may, and restarts the serving version if the
// failed job had stopped it. It needs a runner on the same machine as the lost runner or, for an app in a swarm, a
// runner on any manager of the swarm. If there is no such runner, the cleanup happens before the next operation on that
// machine. Until then, "waypoint status" tells you what to do.
//
// # When a plain deployment fails
//
// An "up" or a "deploy" that is not atomic makes a backup on the machines right before its first new version starts. By
// then the machine has the image, and the old version has stopped if it must stop. Only a "before" hook of the "deploy"
// block and "-remove-orphans" come after an earlier backup. After a failure, the error names the "waypoint restore"
// that returns there.
//
// If the old version had to stop, its volumes with copies return by themselves before it starts again. That happens
// only if no confirmed write can be lost:
//
//   - These volumes are all of the workspace's data. There is no "database" block, and no other volume or written
//     directory.
//   - No other app mounts them, and they are not "shared".
//   - No visitor could reach the new version. It was never ready, and it has no UDP port and no network beyond its
//     workspace.
//   - No other app could reach it. Each other app is one that it uses, that does not use it, and that has no URL or
//     port.
//   - Nobody has used "exec", "port-forward", an upload or a restore meanwhile, and no other app was deployed.
//   - The command does not have "-keep-failed".
//
// Otherwise the old version starts on the files that the new one has left. The job that cleans up after a lost runner
// follows the same rules. If only some of several volumes could return, the old version stays stopped until you
// restore.
//
// # Stages of an atomic update
//
//   - "build", "prepare": The machines get the images while the apps serve. If no app has changed and the project has
//     no task, nothing is held.
//   - "check": The serving apps get the checks that will be compared.
//   - "hold", "stop apps": Requests, connections and schedules wait. The apps stop together, but each before those that
//     it uses.
//   - "take backup", "copy backup": Volumes and databases get a backup on the machines, which reaches a second machine.
//   - "deploy", "release", "start": New versions, tasks and "before_release" run in the order of their dependencies.
//     Unchanged apps start again, together unless one depends on another.
//   - "compare": All apps must pass what they passed before.
//   - "verify": The changed apps must have run for 10 s since their start, and all apps must stay ready for at least 2
//     s, without a crash. After a crash during its start, a changed app must stay ready for the whole 10 s.
//   - "commit": The new data reaches a second machine, and the hold ends. From here on, data never goes back by itself.
//
// Before the commit, any failure returns all volumes, databases, releases, schedules, ports and rules of URLs, and
// removes new apps. So do "waypoint job cancel", Ctrl-C in a command that runs the job itself, and the loss of the
// runner, of a volume's writer or of a database's primary. Pruning, "-remove-orphans" and "backup" blocks wait for the
// commit. A deployment that was never released stays stopped.
//
// After a failure, PostgreSQL is restored from its backups, which works without a bucket and while a machine is off.
// That is skipped if nothing was committed, as after a migration that failed inside its transaction. The restored
// database inherits the URL and the backups of the one that the update has written to, and that one is destroyed.
//
// So an atomic update waits for a database's first backup. It refuses a database whose archive is broken, and the
// databases of forks and previews, which have no backups.
//
// # While a workspace is held
//
//   - New requests, at all URLs: wait, and go to the version that serves afterward. After 30 s, or beyond 1,000 for an
//     app on one server, they get the maintenance page with status 503 and "Retry-After".
//   - Requests and scheduled commands that have begun: get 10 s to end.
//   - Open WebSockets, event streams and TCP connections: are closed when those requests have ended, but not before 1
//     s.
//   - New TCP connections: wait for 30 s, and are then reset.
//   - UDP packets: are dropped by the machine service. A cluster without machines refuses the update.
//   - Schedules: each one that fell due runs once afterward.
//   - "exec", "port-forward", "database connect": are closed, and new ones are refused. They work again once a job has
//     failed to revert the update.
//   - Forks, "backup now", "volume remove", "volume restore -before": are refused.
//   - Uploads with "volume cp": wait, and fail once a job has failed to revert the update. The hold itself waits for up
//     to 10 minutes for uploads that have begun.
//   - Hourly backups, sleep, other jobs, drains and reboots: wait.
//
// The servers cannot tell an app from a visitor, so an app that needs a public URL of its own workspace cannot start
// during the hold. Many login proxies do. The update goes on without an unchanged app that is not ready after 8 s, in
// these cases:
//
//   - Its variables, files, command or last log lines name the host of another app of the workspace.
//   - It uses an app with a URL, and has nothing to do with the changed apps: none of them uses it, it uses none of
//     them, and they share no volume.
//   - It uses an app that the update goes on without.
//
// The stage "verify after hold" waits for these apps. If it fails, the update stays, and the error says how to go back.
package runner
