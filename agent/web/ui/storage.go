package ui

import (
	"cmp"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/client/prepare"
)

// storagePage is the page of a database or a volume.
type storagePage struct {
	Kind           string // "database" or "volume"
	Ref            *apppb.Ref
	State          state
	Summary        string
	Problems       []state
	CanBackUp      bool
	Actions        []pageLink
	Size, SizeNote string
	CanMeasure     bool
	Backups        *backuppb.Status
	Every, Kept    string // empty without a schedule
	Location       string // a sentence that says where the backups are
	Places         []storagePlace
	Related        []relatedDatabase
	Timeline       []backupEvent
	Notes          string
}

// storagePlace is a machine with a member of a database, or with the files of a volume.
type storagePlace struct {
	Machine, Role, Detail string
	Problem               string // the error that the place or its writer has reported
	HasPage               bool   // the cluster knows the machine
	Writes                bool
	State                 state
}

// backupEvent is an entry of the timeline of a database or a volume.
type backupEvent struct {
	At      *timestamppb.Timestamp // nil for what goes on now
	State   state
	Detail  string
	Newest  bool // it is the newest backup
	JobID   string
	Restore string // the path of the dialog that goes back to it, if there is one
}

// storageRef returns the database or volume in the page's address.
func (v *view) storageRef() *apppb.Ref {
	ref := v.WorkspaceRef()
	ref.App = v.PathValue("name")
	return ref
}

func storageLink(kind string, ref *apppb.Ref) pageLink {
	return pageLink{appName(ref), partPath(kind, ref)}
}

// Path returns the path of a page below this one.
func (p *storagePage) Path(below ...string) string { return partPath(p.Kind, p.Ref, below...) }

// addPast adds an event to the timeline, unless it has never happened.
func (p *storagePage) addPast(e backupEvent) {
	if e.At != nil {
		p.Timeline = append(p.Timeline, e)
	}
}

// addMachines links the places to their machines, and marks those that are off, whose last reports may look well.
func (p *storagePage) addMachines(v *view) error {
	answer, err := listMachines(v, &machinepb.ListRequest{})
	if err != nil {
		return err
	}
	for i, place := range p.Places {
		s := prepare.StatusOfMachine(answer.GetMachines(), place.Machine)
		p.Places[i].HasPage = s != nil
		if s.GetRegistered() && !s.GetUp() {
			p.Places[i].State = failure("The machine is down")
			p.Places[i].Problem = ""
		}
	}
	return nil
}

// addFailure adds a failure, which needs no attention if a success has followed it.
func (p *storagePage) addFailure(title string, f *backuppb.Failure, succeededAt *timestamppb.Timestamp) {
	e := backupEvent{At: f.GetAt(), State: failure(title), Detail: f.GetError()}
	if succeededAt.AsTime().After(e.At.AsTime()) {
		e.State = usual(title)
	}
	p.addPast(e)
}

// finishTimeline adds the last restore test and the last failures, and puts the newest event first.
func (p *storagePage) finishTimeline() {
	p.addPast(backupEvent{At: p.Backups.GetTestedAt(), State: usual("Restore test passed")})
	p.addFailure("Backup failed", p.Backups.GetBackupFailure(), p.Backups.GetBackedUpAt())
	p.addFailure("Restore test failed", p.Backups.GetTestFailure(), p.Backups.GetTestedAt())
	order := func(e backupEvent) int64 {
		if e.At == nil {
			return math.MaxInt64
		}
		return e.At.AsTime().UnixNano()
	}
	slices.SortStableFunc(p.Timeline, func(a, b backupEvent) int { return cmp.Compare(order(b), order(a)) })
}

// timeParameter formats a time for an address, without rounding it to before the backup that it names.
func timeParameter(at *timestamppb.Timestamp) string {
	if at == nil {
		return ""
	}
	return at.AsTime().Format(time.RFC3339Nano)
}

// jobHosts returns where the UI's jobs can run. Unlike the command line, the UI has no runner of its own.
func jobHosts(v *view) (prepare.Hosts, error) {
	agents, err := prepare.AgentHosts(v.ctx, v.conn)
	return prepare.Hosts{Agents: agents}, err
}

// jobStorage returns the link to the volume or database that a job is about, or has made. Other jobs have nil.
func jobStorage(j *jobpb.Job) *pageLink {
	spec := j.GetSpec()
	kind, name := "database", spec.GetDatabase().GetName()
	succeeded := j.GetState() == jobpb.State_STATE_SUCCEEDED
	switch {
	case spec.GetFiles().GetRestore().GetToVolume() != "" && succeeded:
		kind, name = "volume", spec.GetFiles().GetRestore().GetToVolume()
	case spec.AboutVolume(), spec.GetFiles().GetRestore() != nil:
		kind, name = "volume", spec.GetVolume()
	case !spec.AboutDatabase(), spec.GetOperation() == jobpb.Operation_OPERATION_DATABASE_DESTROY:
		return nil
	case spec.GetOperation() == jobpb.Operation_OPERATION_DATABASE_RESTORE && succeeded:
		name = spec.GetDatabase().GetAs()
	}
	return &pageLink{name, partPath(kind, appOf(j, name))}
}
