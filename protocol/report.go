package protocol

import (
	"fmt"

	"waypoint/api/versionpb"
	"waypoint/errs"
)

// PartKind is a sort of component that talks to servers.
type PartKind string

// The kinds of parts.
const (
	PartNode       PartKind = "server"
	PartRunner     PartKind = "runner"
	PartEntrypoint PartKind = "entrypoint"
	PartCLI        PartKind = "command line"
)

// Protocol returns the protocol that parts of this kind speak to servers.
func (k PartKind) Protocol() string {
	switch k {
	case PartEntrypoint:
		return Entrypoint
	case PartNode:
		return Node
	default:
		return API
	}
}

// Part is a component that talks to the servers now.
type Part struct {
	Kind  PartKind
	Name  string // "runner build-1", for display
	Build *versionpb.Build
	// MayGoBack is true for a server whose release is on probation, if the target is the release before.
	MayGoBack bool
}

// Action is what has to be done about a part when the servers are upgraded.
type Action string

// The actions. The servers can be upgraded only if every part's action is None, Later, Upgrade or Back.
const (
	None    Action = "none"    // it may stay as it is
	Later   Action = "later"   // it may stay, and should be upgraded after the servers
	Upgrade Action = "upgrade" // it is a server and can be upgraded to the target
	Back    Action = "back"    // it is a server and can go back to the target
	First   Action = "first"   // it must be upgraded before the servers
	TooNew  Action = "too-new" // the target is too old for it: choose a newer one
	Unknown Action = "unknown" // it does not say what it speaks
)

// Verdict is the effect of a server upgrade on one part.
type Verdict struct {
	Part    Part
	Action  Action
	Version uint32 // the version of its protocol that the part will use; 0 if there is none
	Advice  string // for display: why, and what to do
}

// Report returns for each part, in the given order, what an upgrade of the servers to
// the target means for it.
func Report(target *versionpb.Build, parts []Part) []Verdict {
	servers := 0
	for _, part := range parts {
		if part.Kind == PartNode {
			servers++
		}
	}
	verdicts := make([]Verdict, 0, len(parts))
	for _, part := range parts {
		verdicts = append(verdicts, judge(target, part, servers))
	}
	return verdicts
}

// judge returns the effect on one part of a cluster with this number of servers.
func judge(target *versionpb.Build, part Part, servers int) Verdict {
	v := Verdict{Part: part}
	if part.Kind == PartNode {
		v.Action, v.Advice = judgeStep(part, target, servers)
	}
	name := part.Kind.Protocol()
	wanted := Of(target.GetRanges(), name)
	spoken := Of(part.Build.GetRanges(), name)
	common, ok := highestCommon(wanted, spoken)
	if ok {
		v.Version = common
	}
	switch {
	case v.Action == First || v.Action == TooNew || v.Action == Unknown:
		// judgeStep has found an obstacle already.
	case part.Kind == PartNode && servers == 1:
		// A single server speaks the node protocol to nobody.
	case spoken == nil:
		v.Action = Unknown
		v.Advice = fmt.Sprintf("does not say which versions of the %s protocol it speaks", name)
	case !ok && spoken.GetCurrent() < wanted.GetMin():
		v.Action = First
		v.Advice = fmt.Sprintf(
			"must be %s before the servers are upgraded: it speaks %s of the %s protocol, they will speak %s",
			part.Kind.renewal(), words(spoken), name, words(wanted))
	case !ok:
		v.Action = TooNew
		v.Advice = fmt.Sprintf(
			"is too new: it speaks %s of the %s protocol, the servers will speak %s; choose a newer server release",
			words(spoken), name, words(wanted))
	case part.Kind == PartNode:
		// The result of judgeStep stands.
	case spoken.GetCurrent() < wanted.GetCurrent():
		v.Action = Later
		v.Advice = fmt.Sprintf("may stay: version %d of the %s protocol is common; upgrade it some day", common, name)
	default:
		v.Action = None
		v.Advice = fmt.Sprintf("may stay: version %d of the %s protocol is common", common, name)
	}
	return v
}

// judgeStep applies the rules for servers. Several servers go one release at a time, because they run
// side by side during the upgrade. A single server only has to open its own data.
func judgeStep(server Part, to *versionpb.Build, servers int) (Action, string) {
	from := server.Build
	if from.GetRelease() == to.GetRelease() && from.GetCommit() == to.GetCommit() {
		return None, "runs this build already"
	}
	check := CheckServerStep
	if servers == 1 {
		check = CheckStoredData
	}
	err := check(from, to)
	switch {
	case err == nil:
		return Upgrade, "can be upgraded"
	case !errs.Is(err, errs.Conflict):
		return Unknown, err.Error()
	case server.MayGoBack && CompareReleases(from.GetRelease(), to.GetRelease()) > 0:
		return Back, "can go back, because its release is on probation"
	case CompareReleases(from.GetRelease(), to.GetRelease()) > 0:
		return TooNew, err.Error()
	}
	return First, err.Error()
}

// renewal describes how to upgrade a part of this kind.
func (k PartKind) renewal() string {
	if k == PartEntrypoint {
		return "rebuilt and redeployed"
	}
	return "upgraded"
}
