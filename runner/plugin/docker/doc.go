// Package docker is the platform "docker": it runs instances in the Docker engine, as containers or, if the engine is
// in a swarm, as a service.
//
// Everything that a deployment has in the engine carries a label with the deployment's ID, so that Destroy finds it
// wherever Deploy was interrupted. The engine restarts containers whose command has exited. Containers get the
// entrypoint in a volume, so their images stay as they are. Services get it in a layer of their image, because each
// machine has volumes of its own. Package storage decides where the data of a deployment lives.
//
// The package does not know the cluster: all that it needs is in its requests. Its tests share one real engine with
// the tests of package engine and of that package's other users.
//
// # Servers at loopback addresses
//
// A container in its own network cannot reach such servers, so Waypoint runs containers in the host's network. There:
//
//   - apps cannot find each other by name;
//   - each instance gets a free port in "PORT";
//   - if an app with one replica has a fixed port, its old version stops before its new version starts.
//
// An app still runs in the project's own network if:
//
//   - it has "project_network = true", "networks", "segments" or "internal_segments";
//   - it has a fixed port and several replicas; or
//   - it has a fixed port that another program on the machine is using.
//
// For such an app, "localhost" is the container and not the host, and an extra relay container connects the app to the
// servers. To run all apps in their project's network, start the servers on an address that containers can reach, with
// "waypoint server run -addr=ADDRESS:9701".
//
// # Names of apps
//
// The apps of one project and workspace find each other by their names, as in "http://api:3000/". An app's name
// resolves to the ready instances of its released version. If none of them is ready, the name resolves to that
// version's other instances, or to nothing. After a release, the replaced version keeps running for up to 6 s longer,
// so that its callers have time to switch.
//
// Docker's own DNS would answer with all running containers of the app, whatever their version and readiness. So the
// entrypoint of each calling container writes the right addresses to "/etc/hosts". This also works around a bug in
// Docker 29.0 to at least 29.6, in which a swarm loses names after a machine was cut off.
//
// In these cases, callers do get the answer of Docker's DNS, with all running containers of the app:
//
//   - The app has no release yet, or its released version was stopped so that a new version could have its volume.
//   - The caller uses one of the app's "aliases" instead of its name.
//   - The apps have "segments" or "internal_segments".
//   - The caller has no entrypoint, or has "read_only = true".
//   - The caller asks DNS directly and skips "/etc/hosts", as nginx does with "resolver".
//   - The caller does not run as root, and you have added the entrypoint to its image by hand.
//   - The caller does not run as root, and is on a machine of the swarm that has no "waypoint runner agent -swarm".
//   - The caller has not reached any server for 30 s.
//
// A health check must not be answered by another version. So if an app has a health "command" and one replica, its name
// and its "aliases" lead to the instance itself inside that instance. With more replicas, this holds only for the names
// that the command contains. It does not hold for an app that cannot write "/etc/hosts", as with "read_only = true":
// let its check ask "localhost".
//
// # Internal segments
//
// Docker's own limits apply: outside of a swarm, the app can reach its machine at the segment's gateway address. And
// Docker before 25.0.5 may still look up outside names for it.
package docker
