// Package sleep is the leader's task that puts unused apps to sleep, and wakes those that the state needs. An app
// falls asleep in two steps, and all nodes are asked before each: see package activity for why no request is lost.
//
// It must not know how apps are used, nor how their commands are stopped.
//
// The servers do not see the calls that apps make to each other by name. So the task goes by which apps may call which:
// an app wakes with its possible callers, and stays awake as long as one of them does.
//
// Waking does not depend on this task. Sleeping apps also start when the servers have no leader for long, or when their
// instances reach no server.
package sleep
