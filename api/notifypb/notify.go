package notifypb

import (
	"slices"
	"time"
)

// The types of events.
const (
	TypeDeployment = "deployment"
	TypeApp        = "app"
	TypeDatabase   = "database"
	TypeSchedule   = "schedule"
	TypeBackup     = "backup"
	TypeVolume     = "volume"
	TypeMachine    = "machine"
	TypeServer     = "server"
	TypeRunner     = "runner"
	TypeQuorum     = "quorum"
	TypeExpiry     = "expiry"
	TypeDisk       = "disk"
	TypeTest       = "test" // cannot be chosen
)

// TestWait is how long TestTarget waits for a result.
const TestWait = 25 * time.Second

// ProjectTypes lists the types of events that projects have.
func ProjectTypes() []string {
	return []string{TypeDeployment, TypeApp, TypeDatabase, TypeSchedule, TypeBackup, TypeVolume}
}

// Types lists the types of events that a target can choose.
func Types() []string {
	return append(ProjectTypes(), TypeMachine, TypeServer, TypeRunner, TypeQuorum, TypeExpiry, TypeDisk)
}

// ServiceHeartbeat is the service of a target that gets no events. The leader requests its URL while all is well.
const ServiceHeartbeat = "heartbeat"

// IsHeartbeat reports whether a target has that service.
func (x *Target) IsHeartbeat() bool { return x.GetService() == ServiceHeartbeat }

// IsForCluster reports whether a target hears of the cluster's own problems, or of its silence.
func (x *Target) IsForCluster() bool { return x.GetProject() == "" && !x.GetDisabled() }

// Wants reports whether a target gets an event.
func (x *Target) Wants(e *Event) bool {
	return !x.GetDisabled() && !x.IsHeartbeat() && (x.GetProject() == "" || x.GetProject() == e.GetApp().GetProject()) &&
		(len(x.GetEvents()) == 0 || slices.Contains(x.GetEvents(), e.GetType()))
}

// Problem says why a target gets no messages, or returns "".
func (x *Target) Problem() string {
	if x.GetDisabled() {
		return "the token that added it has expired or was revoked: remove it and add it again"
	}
	return x.GetStatus().GetError()
}

// IsTest reports whether somebody has asked for the event.
func (x *Event) IsTest() bool { return x.GetType() == TypeTest }

// Testing reports whether a test waits for its result.
func (x *Outbox) Testing() bool {
	return slices.ContainsFunc(x.GetQueue(), (*Event).IsTest) || slices.ContainsFunc(x.GetMessage().GetEvents(), (*Event).IsTest)
}
