package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/policypb"
	"waypoint/api/projectpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
)

// A volume carries an ID on its machine, and the record of its project has the same. This file keeps the two in step.

// aboutObservation lets runners report on all volumes, and the jobs of a project on those of their workspace.
func aboutObservation(o *op, c *commandpb.VolumeObserve) ([]subject, error) {
	if o.caller.scope.Holds(policypb.Right_RIGHT_RUN) == nil {
		return aboutRunners(o, c)
	}
	observation := c.GetObservation()
	return changes(access.Object{
		Project: observation.GetProject(), App: o.caller.job.GetSpec().GetApp(), Workspace: observation.GetRecorded().GetWorkspace(),
	}), nil
}

// volumeObserve records that a volume is missing, or where it was found. A volume of release 0.1 or 0.2 gets its ID here.
func volumeObserve(o *op, c *commandpb.VolumeObserve) (*commandpb.Result, error) {
	seen, found := c.GetObservation().GetRecorded(), c.GetObservation().GetFound()
	if found != nil && (found.GetId() == "" || found.GetHost() == "" || found.GetMachine() == "") {
		return nil, errs.New(errs.Invalid, "a volume that was found needs its ID, host and machine")
	}
	old := o.Project(c.GetObservation().GetProject())
	row := proto.CloneOf(old)
	v := row.Volume(seen.GetWorkspace(), seen.GetName())
	switch {
	case v == nil || !proto.Equal(v, seen): // A deployment or a restore has changed the record since the caller read it.
		return unchanged(), nil
	case found == nil:
		if !v.Missing() {
			v.MissingSince = o.now
		}
	case v.GetId() != "" && v.GetId() != found.GetId():
		return nil, errs.New(errs.Conflict, "volume %s has the ID %s, not %s", v.GetName(), v.GetId(), found.GetId())
	default:
		v.Id, v.Host, v.Machine, v.MissingSince = found.GetId(), found.GetHost(), found.GetMachine(), nil
		v.SetAgent(found.Agent())
	}
	if proto.Equal(row, old) {
		return unchanged(), nil
	}
	state.Put(o.WriteTx, row)
	return done(), nil
}

// checkNotMissing refuses a deployment that would get another volume in place of a missing one, unless the user has said so.
// Runners of release 0.2 do not check that themselves.
func checkNotMissing(o *op, d *deploymentpb.Deployment, wanted *deploymentpb.Volume) error {
	recorded := o.Project(d.GetApp().GetProject()).Volume(d.GetApp().GetWorkspace(), wanted.GetName())
	if !o.active(nodeVersion5) || !recorded.Missing() || o.Job(d.GetFence().GetJobId()).GetSpec().GetVolumesHere() {
		return nil
	}
	if wanted.GetId() != "" && wanted.GetId() == recorded.GetId() {
		return nil // The runner has found it again.
	}
	return errs.New(errs.Conflict, "volume %s is missing on %s, so the app would start without its data: restore a backup with "+
		"\"waypoint volume restore -host=HOST %[1]s\", or add -volumes-here to go on without that data", recorded.GetName(), recorded.GetHost())
}

// checkNotLeft refuses a deployment that may get the volume of a destroyed project of the same name. Runners that report an
// ID have looked at the volume, and refuse that themselves.
func checkNotLeft(o *op, d *deploymentpb.Deployment, wanted *deploymentpb.Volume) error {
	project := d.GetApp().GetProject()
	if !o.active(nodeVersion5) || wanted.GetId() != "" || o.Project(project).Volume(d.GetApp().GetWorkspace(), wanted.GetName()) != nil {
		return nil
	}
	for _, left := range o.Predecessor(project).LeftVolumes() {
		if sameVolume(left, wanted) && !left.Missing() {
			return errs.New(errs.Conflict, "volume %s on %s has the data of a destroyed project %s. To use that data, %s; "+
				"to start without it, give the volume another name", left.GetSource(), left.GetHost(), project, projectpb.InheritRemedy(project, "volumes"))
		}
	}
	return nil
}

// updatedVolume returns the record of a volume after a deployment has used it, or another volume in its place.
func updatedVolume(old, used *deploymentpb.Volume) *deploymentpb.Volume {
	used.MissingSince = nil
	same := !old.Missing() && sameVolume(old, used)
	if old.GetId() != "" && used.GetId() != "" {
		same = old.GetId() == used.GetId()
	}
	if !same {
		return used
	}
	used.CreatedAt = old.GetCreatedAt()
	if used.GetHost() == old.GetHost() {
		used.RunnerHost = old.GetRunnerHost()
	}
	if used.GetId() == "" && used.GetMachine() == old.GetMachine() { // The runner has release 0.2, or is on another machine.
		used.Id = old.GetId()
	}
	return used
}

// recordRestoredVolume changes the record of a volume that has got the files of a backup on a runner's machine.
func recordRestoredVolume(o *op, v *deploymentpb.Volume, report *volumepb.ReportRequest, runnerHost string) {
	moved := v.GetMachine() != report.GetMachine()
	if o.active(nodeVersion5) {
		moved = moved || v.Missing()
		if moved || report.GetVolumeId() != "" { // Runners of release 0.2 report no ID.
			v.Id, v.MissingSince = report.GetVolumeId(), nil
		}
	}
	if moved {
		v.Host, v.Machine, v.CreatedAt = report.GetHost(), report.GetMachine(), o.now
		v.SetAgent(runnerHost)
	}
}
