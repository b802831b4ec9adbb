// Package storage decides where the data of the platform "docker" lives: which volumes and directories a deployment
// mounts, and on which machine. It keeps an app from starting on empty or old data, and beside another writer.
//
// A Spec says what the project file asks for. Locate makes a Plan for it, which the cluster stores, and Provide
// prepares the machine. CheckWriters and CheckService guard each later start.
//
// The package does not know how containers and services are made, or their networks. Its tests that need a real engine
// are in package docker.
//
// # Identity of volumes
//
// A name in the engine proves nothing. Project "shop" in workspace "api-test" has the same names as project "shop-api"
// in workspace "test", so labels say whose a volume is. Docker also creates an empty volume whenever a container asks
// for a missing one. So each plain volume has an ID in a label, which the cluster remembers with the volume's machine,
// even after the app is destroyed.
//
// # Other writers
//
// The check for other writers sees only what the engine sees. It misses programs outside of containers, and binds of
// single files. On the other machines of a swarm, it finds only the services that are pinned there.
package storage
