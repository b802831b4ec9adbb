package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/notifypb"
	"waypoint/internal/clock"
	"waypoint/rpc/diagnosis/inventory"
)

// The kinds of problems that say what was given up for room on a disk.
const (
	LogsDeleted    Kind = "logs-deleted"
	BackupsDeleted Kind = "backups-deleted"
)

// lossShown is how long a deletion is a problem. So a disk that stays short of room raises only one alert.
const lossShown = day

// checkLogHistory tells of the lines that a server has deleted for room on its disk.
func (s *scan) checkLogHistory(m *inventory.Machine) {
	key := keyOf(notifypb.TypeDisk, "logs", m.Server.ID)
	status := s.Vitals[m.Server.ID]
	if status == nil {
		s.unknown(key)
		return
	}
	history := status.GetLogs().GetHistory()
	at := history.GetShortenedAt()
	if at == nil || s.Now.Sub(at.AsTime()) >= lossShown {
		return
	}
	s.add(&Problem{
		Key:     key,
		Kind:    LogsDeleted,
		Subject: named("server", m.Server.Name),
		Title:   "Server " + m.Server.Name + " has deleted log lines",
		Detail:  "its disk was nearly full, last at " + timeText(at.AsTime()),
		Impact:  timeSentence("Its oldest lines are from ", "It has no lines left.", history.GetOldest()),
		Remedy:  "make room on that machine: df -h",
		advice:  adviseMakingRoom(m.Name),
		Hold:    Grace,
	})
}

// evictions are the backups on the machines that a workspace has lately lost.
type evictions struct {
	workspace         *apppb.Ref
	volumes, machines []string
	last              time.Time // when the last one was deleted
	newest            time.Time // when the newest one was made
}

// checkEvictions adds one problem for each workspace whose backups were deleted for room in a store.
func (s *scan) checkEvictions() {
	byKey := map[string]*evictions{}
	for _, v := range s.State.AllCopies() {
		ref := &apppb.Ref{Project: v.GetProject(), Workspace: v.GetWorkspace()}
		if len(v.GetEvictions()) == 0 || v.GetRemoved() || s.State.CopiesLeft(v) || !s.selects(ref) {
			continue
		}
		key := keyOf(notifypb.TypeBackup, "deleted", ref.GetProject(), ref.GetWorkspace())
		for _, e := range v.GetEvictions() {
			at := e.GetEvictedAt().AsTime()
			if s.Now.Sub(at) >= lossShown {
				continue
			}
			if byKey[key] == nil {
				byKey[key] = &evictions{workspace: ref}
			}
			lost := byKey[key]
			lost.volumes = append(lost.volumes, v.GetName())
			lost.machines = append(lost.machines, e.GetMachine())
			lost.last = clock.Later(lost.last, at)
			lost.newest = clock.Later(lost.newest, e.GetSnapshot().GetCreatedAt().AsTime())
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		lost := byKey[key]
		p := &Problem{
			Key:     key,
			Kind:    BackupsDeleted,
			Subject: inProject("project", lost.workspace),
			Title:   "Older backups of " + AppName(lost.workspace) + " were deleted on the machines",
			Detail: fmt.Sprintf("the volume storage on %s was filling up at %s; the newest deleted backup of %s was from %s",
				distinct(lost.machines), timeText(lost.last), distinct(lost.volumes), timeText(lost.newest)),
			Impact: "The backups in a bucket are not affected.",
			Remedy: fmt.Sprintf("make room on that machine; %q shows what is left", commandLine("backup list", lost.workspace)),
			advice: adviseMakingRoom(lost.machines[0]),
			Cause:  s.causeAmong(storeKey(lost.machines[0])),
			Hold:   Grace,
		}
		p.advice.actions = []action{showBackups}
		if s.State.IsDisposable(lost.workspace.GetProject(), lost.workspace.GetWorkspace()) {
			p.Hold = Never
		}
		s.add(p)
	}
}

// distinct lists names in their order, each once.
func distinct(names []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
}
