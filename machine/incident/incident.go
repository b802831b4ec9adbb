// Package incident remembers which containers and builds have lately used too much of a machine.
//
// It must not know how that is noticed, or what the cluster makes of it.
package incident

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/machinepb"
)

const (
	retention = time.Hour
	// MaxReported and maxName are the limits of the API, which refuses a whole report that exceeds one.
	MaxReported = 32
	maxName     = 63
)

// Log has the incidents of one machine. It is safe for concurrent use.
type Log struct {
	logger hclog.Logger

	mu     sync.Mutex
	recent []*machinepb.Incident // the oldest first
}

// NewLog returns an empty log, which also writes each incident to logger.
func NewLog(logger hclog.Logger) *Log { return &Log{logger: logger} }

// Record adds an incident, and sets its time and count. It replaces an incident of which it is a repetition. If the log
// is full, the oldest incident is dropped.
func (l *Log) Record(now time.Time, incident *machinepb.Incident) {
	incident = proto.CloneOf(incident)
	incident.At = timestamppb.New(now)
	incident.Count = 1
	l.logger.Warn("a container or a build uses too much", "incident", incident.String())
	// Whoever starts a container by hand chooses its name and its labels. Docker allows only ASCII in names.
	incident.Container = incident.GetContainer()[:min(len(incident.GetContainer()), maxName)]
	app := incident.GetApp()
	if max(len(app.GetProject()), len(app.GetApp()), len(app.GetWorkspace())) > maxName {
		incident.App = nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.expire(now)
	earlier := slices.IndexFunc(l.recent, func(old *machinepb.Incident) bool { return repeats(incident, old) })
	if earlier >= 0 {
		incident.Count += l.recent[earlier].GetCount()
		l.recent = slices.Delete(l.recent, earlier, earlier+1)
	}
	if len(l.recent) == MaxReported {
		l.recent = slices.Delete(l.recent, 0, 1)
	}
	l.recent = append(l.recent, incident)
}

// Recent returns the incidents of the last hour, the oldest first. The caller must not change them.
func (l *Log) Recent(now time.Time) []*machinepb.Incident {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expire(now)
	return slices.Clone(l.recent)
}

func (l *Log) expire(now time.Time) {
	isOld := func(i *machinepb.Incident) bool { return now.Sub(i.GetAt().AsTime()) > retention }
	l.recent = slices.DeleteFunc(l.recent, isOld)
}

func repeats(a, b *machinepb.Incident) bool {
	isSameUser := proto.Equal(a.GetApp(), b.GetApp()) && a.GetBuild() == b.GetBuild() &&
		a.GetDatabase() == b.GetDatabase() && a.GetContainer() == b.GetContainer()
	return isSameUser && a.GetResource() == b.GetResource() && a.GetAction() == b.GetAction()
}
