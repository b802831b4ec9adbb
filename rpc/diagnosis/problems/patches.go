package problems

import (
	"strings"

	"waypoint/api/notifypb"
	"waypoint/internal/amount"
	"waypoint/rpc/diagnosis/inventory"
)

// The kinds of problems with the updates of the machines' systems.
const (
	SecurityUpdates Kind = "security-updates"
	PatchFailed     Kind = "patch-failed"
	PatchIncomplete Kind = "patch-incomplete"
)

// checkSecurityUpdates looks whether a machine lacks security updates, or cannot tell.
func (s *scan) checkSecurityUpdates(m *inventory.Machine) {
	key := keyOf(notifypb.TypeServer, "updates", m.Name)
	packages := m.Row.GetFacts().GetPackages()
	p := &Problem{Key: key, Kind: SecurityUpdates, Subject: named("machine", m.Name), Hold: Reminder, adminOnly: true}
	switch {
	case packages.GetCheckedAt() == nil:
		s.unknown(key)
	case packages.GetCheckError() != "":
		p.Title = "Machine " + m.Name + " cannot look for security updates"
		p.Detail = packages.GetCheckError()
		p.Remedy = "on that machine: apt-get update"
		s.add(p)
	case packages.GetSecurityUpdates() > 0:
		p.Title = "Machine " + m.Name + " lacks " + amount.Count(packages.GetSecurityUpdates(), "security update")
		p.Detail = strings.Join(packages.GetSecurityNames(), ", ")
		p.Remedy = s.patchCommand()
		p.Impact = `No window installs updates: "waypoint machine settings -patch-window" sets one.`
		if window := s.State.MachineSettings().GetPatchWindow(); window != "" {
			p.Impact = "The window for patching is " + window + "."
			p.Hold = 8 * day
		}
		s.add(p)
	default:
		s.ended(key, "Machine "+m.Name+" has its security updates", "")
	}
}

// checkPatchRound looks whether patching has stopped at a machine, or a window has left machines out.
func (s *scan) checkPatchRound() {
	round := s.State.PatchRound()
	failedKey, windowKey := keyOf(notifypb.TypeServer, "patch"), keyOf(notifypb.TypeServer, "patch-window")
	if f := round.GetFailure(); f != nil {
		s.add(&Problem{
			Key:       failedKey,
			Kind:      PatchFailed,
			Subject:   named("machine", f.GetMachine()),
			Severity:  failure,
			Title:     "Patching has stopped at machine " + f.GetMachine(),
			Detail:    f.GetReason(),
			Impact:    "No window patches any machine meanwhile.",
			Remedy:    "repair the machine, then: " + s.patchCommand(),
			adminOnly: true,
		})
		return
	}
	s.ended(failedKey, "Patching is no longer stopped", "")
	p := &Problem{
		Key:       windowKey,
		Kind:      PatchIncomplete,
		Subject:   named("cluster", ""),
		Title:     "The last window has not patched all machines",
		Detail:    round.GetError(),
		Remedy:    s.patchCommand(),
		Since:     round.GetStageAt(),
		adminOnly: true,
	}
	switch {
	case round.Runs():
		s.unknown(windowKey)
	case round.GetError() == "":
	case round.GetRebootOnly():
		p.Title = "The reboots of the machines have stopped"
		p.Remedy = "remove the cause and reboot the other machines, or dismiss this: waypoint machine patch -cancel"
		s.add(p)
	case round.GetWindowEnd() != nil:
		s.add(p)
	}
}

// patchCommand returns the command that patches all machines. For a single one, that means an outage.
func (s *scan) patchCommand() string {
	if s.State.HasOneMachine() {
		return "waypoint machine patch -all -force"
	}
	return "waypoint machine patch -all"
}
