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
// # Networks and names
//
// A container in a network of its own cannot reach servers at loopback addresses. With such servers, apps run in the
// host's network, and an app that needs the project's network gets a relay container.
//
// Docker's DNS answers an app's name with all of its containers, whatever their version and readiness. In Docker 29.0
// to at least 29.6, a swarm also loses names after a machine was cut off. So the entrypoint of each caller writes the
// ready instances of the released version to /etc/hosts, and Docker's DNS is only the fallback.
package docker
