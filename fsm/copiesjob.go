package fsm

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/fsm/state/handover"
	"waypoint/internal/access"
)

// This file has what jobs do to volumes with copies.

const (
	// maxCopies bounds the holders of a volume.
	maxCopies = 9
	// The volumes with copies are bounded, because a machine gets all of its own in one message.
	maxCopiesOfWorkspace = 64
	maxCopiesOfCluster   = 500
	// maxSnapshots bounds the snapshots of a volume, including those that running jobs have asked for.
	maxSnapshots = 63
)

// aboutCallingJob is for commands that act in the project and workspace of the job that sends them.
func aboutCallingJob[M proto.Message](o *op, _ M) ([]subject, error) {
	spec := o.caller.job.GetSpec()
	if spec.GetProject() == "" || spec.GetWorkspace() == "" {
		return nil, errs.New(errs.PermissionDenied, "only a job in a workspace of a project does this")
	}
	return changes(access.Object{Project: spec.GetProject(), App: spec.GetApp(), Workspace: spec.GetWorkspace()}), nil
}

// copiesOfJob returns a copy of the row of a volume in the calling job's workspace.
func copiesOfJob(o *op, fence *deploymentpb.Fence, id string) (*copiespb.Volume, error) {
	if err := o.checkFence(fence); err != nil {
		return nil, err
	}
	spec := o.caller.job.GetSpec()
	v := o.Copies(id)
	if !slices.Contains(o.CopiesOfWorkspace(spec.GetProject(), spec.GetWorkspace()), v) {
		return nil, notFound("volume " + id)
	}
	return proto.CloneOf(v), nil
}

// disposableOptions returns the options of a volume in a fork or a preview. Older nodes drop the size there.
func disposableOptions(o *op, options *copiespb.Options) *copiespb.Options {
	options = options.Disposable()
	if !o.active(nodeVersion6) {
		options.SizeBytes = 0
	}
	return options
}

// copiesProvide makes a volume in the calling job's workspace, or changes its options or its fill.
func copiesProvide(o *op, c *commandpb.CopiesProvide) (*commandpb.Result, error) {
	request := c.GetRequest()
	if err := o.checkFence(request.GetFence()); err != nil {
		return nil, err
	}
	spec := o.caller.job.GetSpec()
	v := proto.CloneOf(o.CopiesNamed(spec.GetProject(), spec.GetWorkspace(), request.GetName()))
	options := cmp.Or(request.GetOptions(), v.GetOptions())
	if request.GetName() == "" || options.GetCopies() < 1 || options.GetCopies() > maxCopies {
		return nil, errs.New(errs.Invalid, "a volume needs a name, and from 1 to %d copies", maxCopies)
	}
	if o.IsDisposable(spec.GetProject(), spec.GetWorkspace()) {
		options = disposableOptions(o, options)
	}
	source := request.GetFillSource()
	writer := cmp.Or(request.GetWriter(), v.GetWriter())
	isOtherFill := source != "" && (source != v.GetFill().GetSource() || writer != v.GetWriter())
	isFilledByJob := request.GetSeed() != nil && o.active(nodeVersion8)
	if isFilledByJob {
		if err := checkMayStage(o); err != nil {
			return nil, err
		}
		isOtherFill = v.GetFill().GetJobId() == "" || writer != v.GetWriter() || handover.Broken(v) || request.GetSeed().GetEmpty()
	}
	if v.GetFill() != nil && isOtherFill && !request.GetEndFill() {
		v.Removed = true // It has only a part of what another plain volume still has.
		putCopies(o, v)
		v = nil
	}
	switch {
	case v == nil && request.GetEndFill():
		return nil, errs.New(errs.Conflict, "volume %s is no longer being filled: deploy again", request.GetName())
	case v == nil:
		return createCopies(o, c, options)
	case v.GetFill() != nil && request.GetEndFill():
		if err := endFill(o, v); err != nil {
			return nil, err
		}
	case v.GetFill() == nil && isFilledByJob:
		return nil, errs.New(errs.AlreadyExists, "there is a volume %s again: repeat the command", v.GetName())
	case isFilledByJob:
		v.Fill.JobId = wholeJob(o).GetId()
		fallthrough
	case v.GetFill() != nil && source != "":
		v.Fill.Pass++
		v.PhaseAt = o.now
	}
	if err := addSubpaths(o, v, request.GetSubpaths()); err != nil {
		return nil, err
	}
	v.Options = options
	return saveCopies(o, v), nil
}

// addSubpaths adds to the subpaths of a volume, unless a machine that may take it over could not show them.
func addSubpaths(o *op, v *copiespb.Volume, subpaths []string) error {
	isOld := func(h *copiespb.Holder) bool {
		return !o.Machine(h.GetMachine()).GetFacts().GetStore().GetShowsSubpaths()
	}
	if !o.active(nodeVersion6) || slices.ContainsFunc(v.GetHolders(), isOld) {
		return nil
	}
	all := slices.Concat(v.GetSubpaths(), subpaths)
	slices.Sort(all)
	v.Subpaths = slices.Compact(all)
	if len(v.Subpaths) > copiespb.MaxSubpaths {
		return errs.New(errs.Exhausted, "at most %d directories in volume %s can ever be mounted on their own: "+
			"mount a directory around them", copiespb.MaxSubpaths, v.GetName())
	}
	return nil
}

// createCopies makes a volume.
func createCopies(o *op, c *commandpb.CopiesProvide, options *copiespb.Options) (*commandpb.Result, error) {
	spec := o.caller.job.GetSpec()
	v := &copiespb.Volume{
		Id:                c.GetId(),
		Project:           spec.GetProject(),
		Workspace:         spec.GetWorkspace(),
		Name:              c.GetRequest().GetName(),
		ProjectGeneration: o.Predecessor(spec.GetProject()).NextGeneration(),
		Options:           options,
		Writer:            c.GetRequest().GetWriter(),
		AwaitsUpload:      o.active(nodeVersion7) && spec.GetOperation() == jobpb.Operation_OPERATION_VOLUME_CREATE,
	}
	if source := c.GetRequest().GetFillSource(); source != "" {
		if v.GetWriter() == "" {
			return nil, errs.New(errs.Invalid, "a volume that is filled needs the machine of its source as its primary machine")
		}
		v.Fill = &copiespb.Fill{Source: source, Pass: 1}
	}
	if seed := c.GetRequest().GetSeed(); seed != nil && o.active(nodeVersion8) {
		v.Fill = fillOfJob(o, v, seed)
	}
	return addCopies(o, c.GetRequest(), v)
}

// addCopies stores a new volume, whose writer must suit the request, which may be nil. Unless the volume has to be
// filled first, it gets its record in the project at once.
func addCopies(o *op, request *copiespb.ProvideRequest, v *copiespb.Volume) (*commandpb.Result, error) {
	if v.GetId() == "" || o.Copies(v.GetId()) != nil {
		return nil, errs.New(errs.AlreadyExists, "volume id %q is empty or already in use", v.GetId())
	}
	takesPlace := checkTakesNoPlace(o, v)
	if v.GetFill().GetJobId() != "" && o.RestoreMadeBy(o.caller.job) != nil {
		takesPlace = nil // A restore fetches while the apps serve. The end of the fill checks again.
	}
	if err := cmp.Or(checkFillStaysInside(o, v), takesPlace, checkRoomForCopies(o, v)); err != nil {
		return nil, err
	}
	isFilling := func(other *copiespb.Volume) bool { return other.GetFill() != nil }
	others := slices.DeleteFunc(o.CopiesOfWorkspace(v.GetProject(), v.GetWorkspace()), isFilling)
	w := world(o, v)
	w.Placement[v.GetId()] = request.GetPlacement()
	reserved := handover.Demand{Volumes: []string{v.GetId()}, Bytes: handover.Bounded(request.GetMemoryBytes())}
	w.Demands = append(w.Demands, reserved)
	if err := w.Create(v, others); err != nil {
		return nil, err
	}
	if v.GetFill() == nil {
		addRecord(o, v)
	}
	return saveCopies(o, v), nil
}

func checkRoomForCopies(o *op, v *copiespb.Volume) error {
	const remedy = `remove some with "waypoint volume remove", or set copies = 1 in the volume's block`
	project := o.Project(v.GetProject())
	switch {
	case len(o.AllCopies()) >= maxCopiesOfCluster:
		return errs.New(errs.Exhausted, "the cluster may have at most %d volumes with copies: %s",
			maxCopiesOfCluster, remedy)
	case len(o.CopiesEverOfWorkspace(v.GetProject(), v.GetWorkspace())) >= maxCopiesOfWorkspace:
		return errs.New(errs.Exhausted, "a project may have at most %d volumes with copies in a workspace: %s",
			maxCopiesOfWorkspace, remedy)
	case len(project.GetVolumes()) >= maxVolumes && project.Volume(v.GetWorkspace(), v.GetName()) == nil:
		return errs.New(errs.Exhausted, "project %q may have at most %d volumes: use fewer names for them",
			v.GetProject(), maxVolumes)
	}
	return nil
}

// checkTakesNoPlace refuses a new volume that would take the place of one with other data, unless the user has allowed
// that.
func checkTakesNoPlace(o *op, v *copiespb.Volume) error {
	project, workspace := v.GetProject(), v.GetWorkspace()
	if v.GetFill() != nil && o.RestoreMadeBy(o.caller.job).GetPhase() == projectpb.Restore_PHASE_INCOMPLETE {
		return nil
	}
	conditions := checkConditions(o, state.WorkspaceOf(v), state.ActionCreateVolume)
	if err := cmp.Or(conditions, checkNotLacking(o, project, workspace, v.GetName())); err != nil {
		return err
	}
	spec := o.caller.job.GetSpec()
	recorded := o.Project(v.GetProject()).Volume(v.GetWorkspace(), v.GetName())
	restores := spec.GetOperation() == jobpb.Operation_OPERATION_VOLUME_RESTORE && spec.GetVolume() == v.GetName()
	onWriter := recorded.GetHost() == v.GetWriter() || recorded.Agent() == v.GetWriter()
	switch {
	case spec.GetVolumesHere():
		return nil
	case recorded == nil && spec.GetImport() != nil && spec.Deploys() && v.GetFill() == nil:
		return errs.New(errs.Conflict, "the import has copied nothing to volume %s, so its app would start without data: "+
			`keep the names of the imported volumes, or run "waypoint volume create %[1]s"`, v.GetName())
	case recorded == nil:
		return checkNoneLeft(o, v)
	case recorded.Missing() && restores:
		return nil
	case recorded.Missing():
		return missingError(o, recorded)
	case v.GetFill().GetSource() != recorded.GetSource() || !onWriter:
		return errs.New(errs.Conflict, "volume %s has its data in the plain volume %s on %s, "+
			"so a volume with copies must be filled from there", v.GetName(), recorded.GetSource(), recorded.GetHost())
	}
	return nil
}

// checkNoneLeft refuses a new volume while a destroyed project of the same name has left one with copies in its place.
func checkNoneLeft(o *op, v *copiespb.Volume) error {
	for _, left := range o.CopiesEverOfWorkspace(v.GetProject(), v.GetWorkspace()) {
		if left.GetName() == v.GetName() && o.CopiesLeft(left) && !left.GetRemoved() && left.GetFill() == nil {
			return errs.New(errs.Conflict, "volume %s has the data of a destroyed project %s. To use that data, %s; "+
				"to start without it, give the volume another name, or delete the data with \"waypoint volume remove\"",
				v.GetName(), v.GetProject(), projectpb.InheritRemedy(v.GetProject(), "volumes"))
		}
	}
	return nil
}

// endFill lets a volume whose last pass is complete take the place of its plain volume. It changes v.
func endFill(o *op, v *copiespb.Volume) error {
	complete := handover.Current(v, v.GetWriter()).GetFilledPass() == v.GetFill().GetPass()
	if !complete || v.GetPhase() != copiespb.Volume_PHASE_ACTIVE {
		return errs.New(errs.Conflict, "pass %d of the fill of volume %s is not complete",
			v.GetFill().GetPass(), v.GetName())
	}
	if err := checkTakesNoPlace(o, v); err != nil {
		return err
	}
	convertDeployments(o, v)
	v.Fill = nil
	addRecord(o, v)
	return nil
}

// copiesSnapshot asks the writer of a volume for a snapshot. Asking again with the same ID changes nothing.
func copiesSnapshot(o *op, c *commandpb.CopiesSnapshot) (*commandpb.Result, error) {
	v, err := copiesOfJob(o, c.GetRequest().GetFence(), c.GetRequest().GetId())
	if err != nil {
		return nil, err
	}
	asked := c.GetRequest().GetSnapshot()
	kind := asked.GetKind()
	if kind == copiespb.Snapshot_KIND_STAGED && asked.GetId() != "" && o.active(nodeVersion8) {
		return stageSnapshot(o, v, asked)
	}
	knownKind := kind >= copiespb.Snapshot_KIND_DEPLOYMENT && kind <= copiespb.Snapshot_KIND_BACKUP
	switch {
	case asked.GetId() == "" || !knownKind:
		return nil, errs.New(errs.Invalid, "a snapshot needs an ID and a known kind")
	case v.Snapshot(asked.GetId()) != nil:
		return unchanged(v.GetId()), nil
	case kind == copiespb.Snapshot_KIND_DEPLOYMENT && !hasApp(o.Project(v.GetProject()), asked.GetApp()):
		return nil, errs.New(errs.NotFound, "project %q has no app %q", v.GetProject(), asked.GetApp())
	}
	snapshot := &copiespb.Snapshot{Id: asked.GetId(), Kind: kind, App: asked.GetApp(), Version: asked.GetVersion()}
	snapshot.Initial = kind == copiespb.Snapshot_KIND_DEPLOYMENT && isInitialSnapshot(o, v)
	if err := addSnapshot(o, v, snapshot); err != nil {
		return nil, err
	}
	return saveCopies(o, v), nil
}

// addSnapshot adds a snapshot of the calling job to a volume. It changes both.
func addSnapshot(o *op, v *copiespb.Volume, s *copiespb.Snapshot) error {
	makeRoomForSnapshot(o, v)
	if len(v.GetSnapshots()) >= maxSnapshots {
		return errs.New(errs.Exhausted, "volume %s has %d snapshots, and gets no more until a job has ended",
			v.GetName(), len(v.GetSnapshots()))
	}
	s.JobId = o.caller.job.GetId()
	s.CreatedAt = o.now
	v.Snapshots = append(v.Snapshots, s)
	return nil
}

// dropSnapshotsOf drops the snapshots that a job which has ended was reading, or was still waiting for.
func dropSnapshotsOf(o *op, job *jobpb.Job) {
	for _, v := range o.CopiesEverOfWorkspace(job.GetSpec().GetProject(), job.GetSpec().GetWorkspace()) {
		row := proto.CloneOf(v)
		row.Snapshots = slices.DeleteFunc(row.Snapshots, func(s *copiespb.Snapshot) bool {
			return s.GetJobId() == job.GetId() && (s.GetKind() == copiespb.Snapshot_KIND_BACKUP || s.GetRound() == nil)
		})
		putCopies(o, row)
	}
}

// copiesPlaced records that the swarm sends the apps of a volume to its writer.
func copiesPlaced(o *op, c *commandpb.CopiesPlaced) (*commandpb.Result, error) {
	request := c.GetRequest()
	v, err := copiesOfJob(o, request.GetFence(), request.GetId())
	if err != nil {
		return nil, err
	}
	if request.GetNode() == "" {
		return nil, errs.New(errs.Invalid, "the command names no node of the swarm")
	}
	world(o, v).Placed(v, request.GetGeneration(), request.GetNode())
	return saveCopies(o, v), nil
}
