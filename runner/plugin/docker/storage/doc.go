// Package storage decides where the data of the platform "docker" lives: which volumes and directories a deployment
// mounts, and on which machine. It keeps an app from starting on empty or old data, and beside another writer.
//
// A Spec says what the project file asks for. Locate makes a Plan for it, which the cluster stores, and Provide
// prepares the machine. CheckWriters and CheckService guard each later start.
//
// The package does not know how containers and services are made, or their networks. Its tests that need a real engine
// are in package docker.
//
// # Names of volumes
//
// In the engine, the plain volume "uploads" of the project "shop" is named "shop_uploads", or "shop-staging_uploads" in
// the workspace "staging". Volumes that release 0.1 has made keep their plain names, such as "uploads". To mount any
// other volume, list it in "external_volumes" by the name that it has in the engine.
//
// Project "shop" in workspace "api-test" and project "shop-api" in workspace "test" give their objects the same names
// in the engine. So the labels "waypoint.project" and "waypoint.workspace" say whose an object is.
//
//   - An entry of "volumes" leads to another workspace's volume, also with ":ro": The deployment is refused. Choose
//     another name, or share the volume with "external_volumes".
//   - It names a volume without these labels, which you or release 0.1 have made: The app gets that volume. A limited
//     token needs the allowance "other-volumes", and a preview gets a new volume.
//
// # Ties to a machine
//
// All instances of such an app run on the machine that writes to its volumes, and move with them. If the volumes of one
// app are written on different machines, "waypoint up" moves them to one. An app whose "restart" is "never" or
// "on-failure" is started again after each move.
//
// So that a takeover need not wait for a download, each manager of the swarm pulls the images of these apps beforehand.
// A worker pulls an image only when it gets the app.
//
// A plain volume, an entry of "external_volumes", or a bind from the machine *ties* the app to its machine. The app's
// volumes with copies are then written on that machine, and do not move by themselves. These binds tie no app, because
// each machine has them: "/etc/localtime", "/etc/timezone", "/usr/share/zoneinfo", "/etc/ssl/certs", Docker's socket,
// "/proc", "/sys", "/dev/null", "/dev/random" and "/dev/urandom".
//
// An app that mounts a volume with "copies = 1", a plain volume or a directory of its machine cannot move. All of its
// volumes stay where they are, also when that machine is lost, and so do the apps that share one of them. The other
// apps of the workspace move and are taken over without them. Once the machine counts as lost, their answers no longer
// wait for the volumes that have stayed.
//
// A volume that no app mounts is moved and taken over by itself, and nothing waits for it. "waypoint up" brings it to
// an app's other volumes when the app mounts it again. Before a rollback to such a version, use "waypoint volume move".
//
// # Other writers
//
// Waypoint refuses to start an app while another app or container is writing to one of the app's writable volumes or
// directories. This typically happens:
//
//   - after you rename an app, while it still runs under its old name;
//   - in a second workspace that has the same "external_volumes" or "binds";
//   - while Docker Compose still runs the same service.
//
// In these cases Waypoint assumes that you want to share the data, and starts the app:
//
//   - Both apps are in the same project file, which gives them the same volume or directory.
//   - The app lists a volume of another project in "external_volumes". Waypoint still refuses if both apps have the
//     same name and mount the volume at the same path, because one app is then probably a copy of the other.
//   - A running version of the app is already writing to that data.
//   - You deploy with "-share-data". This permission also holds for later versions of the app. "rollback", "release"
//     and "scale" accept the flag too.
//
// The check cannot see everything. It does not notice programs outside of containers, or binds of single files. On the
// other machines of a swarm, it notices only the swarm's services that are pinned to that machine.
//
// # Missing volumes
//
// This section is about plain volumes. Docker silently creates an empty volume when a container asks for a volume that
// does not exist. Waypoint guards against starting an app on such a volume. It gives each volume an ID, in the label
// "waypoint.volume-id", and the cluster remembers that ID and the volume's machine, even after "waypoint destroy".
//
// Waypoint starts the app only with that very volume. It refuses to start the app on another machine, on a new machine
// with the same name, or after "docker volume rm". A swarm that restarts the app by itself does not give it an empty
// volume either.
//
// Some volumes lack the label, for example because release 0.2 made them. Such a volume gets an empty companion volume
// named "NAME.waypoint-id" that carries the label for it. Do not remove the companion while you keep the volume.
//
// # Directories of the project
//
// If an app replaces such an inner directory, containers that start a second later or more get the new one. If it
// replaces it with a link, they do not start. A volume can have 128 inner directories with binds of their own,
// including former ones.
//
// Once a directory has a volume, a job on your own machine mounts that volume too. Conversely, if such a job has
// mounted the directory first, a runner keeps mounting it from that machine as long as one of those deployments is
// left.
package storage
