// Package sleep is the leader's task that puts unused apps to sleep, and wakes those that the state needs. An app
// falls asleep in two steps, and all nodes are asked before each: see package activity for why no request is lost.
//
// It must not know how apps are used, nor how their commands are stopped.
//
// # Waking
//
// An app that fails to wake is down, with the usual notification. An app falls asleep only while all its instances are
// ready.
//
// A change of the configuration does not wake an app. All instances get it when they wake, so run "waypoint restart" to
// try it at once. Drains, moves of volumes and backups do not wake it either: a new container of a sleeping app is
// asleep.
//
// If the servers have had no leader for 15 s, all sleeping apps start. So does an instance that has reached no server
// for a minute. A new leader counts the idle time of the apps that are awake from the beginning.
//
// # Apps that call each other
//
// The servers do not see calls by an app's name. So an app wakes together with the apps that may call it, and stays
// awake as long as one of them does:
//
//   - Any app of a preview with "idle": all other apps, so they sleep and wake together.
//   - A worker, or another app without a hostname: all other apps of the workspace.
//   - Any other app: the apps that have it in "depends_on" or "restart_with", or as a host in the variables and files
//     of their project file.
//
// An app starts after the apps that its "depends_on" wants "ready". The first request also waits up to 20 s for the
// apps that its app may call, except for workers that have no health check and that no app names. A worker without a
// health check takes 5 s to count as ready, so give a check to a service such as MariaDB.
package sleep
