package sim

import (
	"slices"
	"time"

	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// This file follows package command.

func runUp(p *process, s *site, isAtomic bool) {
	spec := s.spec(jobpb.Operation_OPERATION_UP)
	spec.Atomic = isAtomic
	if s.workspace != mainWorkspace && p.tx.Fork(project, s.workspace) == nil {
		fail("the fork is gone")
	}
	spec.VolumesHere = hasMissingVolume(s) // The user has removed it, and is told to add this flag.
	runJob(p, spec)
}

func hasMissingVolume(s *site) bool {
	return slices.ContainsFunc(s.w.shape.volumes, func(name string) bool {
		return s.w.tx.Project(project).Volume(s.workspace, name).Missing()
	})
}

func runRollback(p *process, s *site) {
	spec := s.spec(jobpb.Operation_OPERATION_DATA_ROLLBACK)
	c := choose(p, "kept checkpoint", state.RollbackCheckpoints(p.tx, project, s.workspace))
	spec.Checkpoint = &jobpb.CheckpointWork{Id: c.GetId()}
	runJob(p, spec)
}

func runDestroy(p *process, s *site) { runJob(p, s.spec(jobpb.Operation_OPERATION_DESTROY)) }

func runRedeploy(p *process, s *site) { runJob(p, s.spec(jobpb.Operation_OPERATION_REDEPLOY)) }

func runBackupNow(p *process, s *site) {
	spec := s.spec(jobpb.Operation_OPERATION_WORKSPACE_BACKUP)
	spec.Backup = &jobpb.BackupWork{OnMachines: !p.shape.hasBucket || p.chance(0.2)}
	runJob(p, spec)
}

func runNewKey(p *process, _ *site) {
	old := p.tx.Bucket()
	next := &bucketpb.Settings{Folder: ids.New(), Store: old.GetStore(), SealedSecrets: sealed(), Recipient: ids.New()}
	ask(p, &commandpb.BucketSet{Settings: next, ReplacedRecipient: old.GetRecipient()})
	for _, db := range p.tx.Databases(nil) { // The server of each primary makes a backup in the new folder at once.
		if awaitsBaseBackup(db) {
			report := &commandpb.DatabaseReport{Id: db.GetId(), Full: true, Location: db.GetSpec().Location()}
			_ = p.send(p.name, commandpb.NodeTokenID(p.machines[0].name), report) // The database may be gone by now.
		}
	}
}

// runBackupAfterLoss records what an audit finds if the newest backup has lost the files of a volume.
func runBackupAfterLoss(p *process, s *site) {
	c := newestBackup(s)
	if len(c.GetVolumes()) == 0 {
		fail("there is no backup of a volume")
	}
	v := pick(p.world, c.GetVolumes()...)
	missing := &checkpointpb.Missing{Volume: v.GetName(), Path: v.GetRepository().GetStore().GetPath(), Objects: "all objects"}
	finding := &commandpb.CheckpointsAudit_Finding{CheckpointId: c.GetId(), Missing: []*checkpointpb.Missing{missing}}
	ask(p, &commandpb.CheckpointsAudit{Findings: []*commandpb.CheckpointsAudit_Finding{finding}})
	runBackupNow(p, s)
}

// wholeBackups lists those that a restore chooses from, oldest first.
func wholeBackups(s *site) []*checkpointpb.Checkpoint {
	return slices.DeleteFunc(s.w.tx.Checkpoints(project, s.workspace), func(c *checkpointpb.Checkpoint) bool {
		return c.GetSavedAt() == nil || !c.IsWhole()
	})
}

func newestBackup(s *site) *checkpointpb.Checkpoint {
	for _, c := range slices.Backward(wholeBackups(s)) {
		return c
	}
	return nil
}

// runBackupRestore mostly goes on with an unfinished restore, as the command does without an ID.
func runBackupRestore(p *process, s *site) {
	r := p.tx.WorkspaceRestore(project, s.workspace)
	if r.IsUnfinished() && p.chance(0.7) {
		restoreBackup(p, s, p.tx.Checkpoint(r.GetCheckpointId()))
	} else {
		restoreBackup(p, s, choose(p, "backup", wholeBackups(s)))
	}
}

func runBackupRestoreBeside(p *process, _ *site) {
	restoreBackup(p, p.site(copyWorkspace), choose(p, "backup", wholeBackups(p.site(mainWorkspace))))
}

func restoreBackup(p *process, s *site, c *checkpointpb.Checkpoint) {
	present := p.tx.WorkspaceContents(project, s.workspace)
	goesOn := present.GetRestore().IsUnfinished() && present.GetRestore().GetCheckpointId() == c.GetId()
	spec := s.spec(jobpb.Operation_OPERATION_WORKSPACE_RESTORE)
	spec.Checkpoint = &jobpb.CheckpointWork{
		Id:         c.GetId(),
		Replace:    c.GetWorkspace() == s.workspace && !goesOn && !present.AppsAndData().IsEmpty(),
		StartEmpty: present.GetRestore().Lacking() != "",
	}
	if goesOn {
		spec.Checkpoint.Point = present.GetRestore().GetPoint()
	}
	spec.Checkpoint.KeepsPresent = spec.GetCheckpoint().GetReplace() && !present.GetRestore().IsUnfinished()
	runJob(p, spec)
}

func runFork(p *process, _ *site) {
	runInCopy(p, &jobpb.ForkWork{StartsApps: p.chance(0.5), Online: p.chance(0.3)})
}

func runRefresh(p *process, s *site) {
	if p.tx.Fork(project, copyWorkspace) == nil {
		runFork(p, s)
	}
	runInCopy(p, &jobpb.ForkWork{Refresh: true, Online: p.chance(0.3)})
}

func runForkAccess(p *process, s *site) {
	if p.tx.Fork(project, copyWorkspace) == nil {
		runFork(p, s)
	}
	runInCopy(p, &jobpb.ForkWork{AccessOnly: true, Online: p.chance(0.5)})
}

func runInCopy(p *process, work *jobpb.ForkWork) {
	// During a probation, the job service refuses all options of a fork.
	if p.lastRelease != nil {
		work = &jobpb.ForkWork{}
	}

	spec := p.site(copyWorkspace).spec(jobpb.Operation_OPERATION_WORKSPACE_FORK)
	spec.Fork = work
	work.From = mainWorkspace
	runJob(p, spec)
}

func runWorkspaceDestroy(p *process, s *site) {
	spec := s.spec(jobpb.Operation_OPERATION_WORKSPACE_DESTROY)
	canBackUp := p.tx.BackupRefusal(state.WorkspaceOf(spec)) == "" && p.tx.WorkspaceBackup(project, s.workspace).Covered
	if canBackUp && p.chance(0.7) { // Otherwise the user passes -no-backup.
		spec.LastBackup = true
		spec.MaxAttempts = 1
	}

	id := submit(p, spec)
	s.mayAbandon = true
	follow(p, id)
}

func runVolumeCopy(p *process, s *site) {
	upload(p, s, choose(p, "volume", s.volumes()).GetName(), p.storage.newWrite())
}

func upload(p *process, s *site, volume string, files content) {
	path := ids.New()
	p.storage.uploads[path] = files
	spec := s.spec(jobpb.Operation_OPERATION_VOLUME_FILES)
	spec.Volume = volume
	spec.Files = &jobpb.FilesWork{Access: jobpb.FilesWork_ACCESS_WRITE, Path: path}
	spec.Target = &jobpb.Target{Host: s.volume(volume).GetWriter()}
	runJob(p, spec)
}

func runVolumeMove(p *process, s *site) {
	v := choose(p, "volume", s.volumes())
	ask(p, &commandpb.CopiesMove{Request: &copiespb.MoveRequest{Project: project, Workspace: s.workspace, Name: v.GetName()}})
	p.waitUntil(time.Minute, func() bool { return p.tx.IsInUse(p.tx.Copies(v.GetId())) })
	if p.tx.Copies(v.GetId()).GetWriter() == v.GetWriter() {
		fail("the volume has not moved")
	}
}

func runVolumeRestore(p *process, s *site) {
	v := choose(p, "volume", s.volumes())
	snapshot := choose(p, "snapshot", v.GetSnapshots())
	ask(p, &commandpb.CopiesRestore{SnapshotId: ids.New(), Request: &copiespb.RestoreRequest{
		Project: project, Workspace: s.workspace, Name: v.GetName(), SnapshotId: snapshot.GetId(),
	}})
	s.giveUp(v.GetName(), p.storage.filesOf(snapshot.GetRound()))
}

func runVolumeRemove(p *process, s *site) {
	removeVolume(p, s, choose(p, "volume", s.volumes()))
}

func removeVolume(p *process, s *site, v *copiespb.Volume) {
	ask(p, &commandpb.CopiesRemove{Request: &copiespb.RemoveRequest{Project: project, Id: v.GetId()}})
	s.giveUp(v.GetName(), content{})
	s.waysBack = nil
}

// runDatabaseConnect writes rows through a session. As in rpc/exec, that ends as soon as there is an obstacle.
func runDatabaseConnect(p *process, s *site) {
	id := s.database(databaseName).GetId()
	isClosed := func() bool {
		db := s.database(databaseName)
		isHeld := p.tx.Obstacle(state.WorkspaceOf(s.ref("")), state.ActionConnect) != nil
		return isHeld || db.GetId() != id || db.GetState() != databasepb.State_STATE_READY
	}
	for range 5 {
		if p.waitUntil(p.upTo(5*time.Second), isClosed) {
			fail("the session is closed")
		}
		row := p.storage.newWrite()
		s.write(databaseName, row)
		s.acknowledge(databaseName, row)
		p.happen("%s: %v are confirmed", p.name, row)
	}
}

// runDatabaseDestroy destroys a database that a restore or a rollback has replaced.
func runDatabaseDestroy(p *process, s *site) {
	isInUse := func(db *databasepb.Database) bool { return !db.IsFormer() || db.GetRename() == nil }
	destroyDatabaseNamed(p, s, choose(p, "former database", slices.DeleteFunc(s.databases(), isInUse)).Name())
}

func destroyDatabaseNamed(p *process, s *site, name string) {
	spec := s.spec(jobpb.Operation_OPERATION_DATABASE_DESTROY)
	spec.Database = &jobpb.DatabaseWork{Name: name}
	runJob(p, spec)
}

// drainMachine begins a drain, mostly of the writer of a volume.
func drainMachine(p *process, s *site, reason machinepb.Drain_Reason) *machine {
	m := pick(p.world, p.machines...)
	if volumes := s.volumes(); len(volumes) > 0 && p.chance(0.7) {
		m = p.machine(volumes[0].GetWriter())
	}
	wasDrained := !p.tx.MachineStatus(m.name).Schedulable
	ask(p, &commandpb.MachineDrain{Name: m.name, Id: ids.New(), Reason: reason})
	if !wasDrained {
		m.drainAwaits = jobsChangingDataOn(m)
	}
	return m
}

func runMachineDrain(p *process, s *site) {
	m := drainMachine(p, s, machinepb.Drain_REASON_MANUAL)
	isDrained := p.waitUntil(time.Minute, func() bool { return m.row().GetDrain().GetPhase() == machinepb.Drain_PHASE_DRAINED })
	p.sleep(p.upTo(20 * time.Second))
	ask(p, &commandpb.MachineResume{Name: m.name})
	if !isDrained {
		fail("the machine was not drained")
	}
}

func runMachineReboot(p *process, s *site) {
	m := drainMachine(p, s, machinepb.Drain_REASON_REBOOT)
	boots := m.boots
	if !p.waitUntil(5*time.Minute, func() bool { return m.row().GetDrain() == nil }) || m.boots == boots {
		fail("the machine has not rebooted and resumed")
	}
}

func runMachineRebootAll(p *process, _ *site) {
	boots := map[string]int{}
	for _, m := range p.machines {
		boots[m.name] = m.boots
	}
	start := &commandpb.PatchStart{Id: ids.New(), Names: p.machineNames(), RebootOnly: true}
	ask(p, start)
	p.waitUntil(patience, func() bool { return !p.tx.PatchRound().Runs() })
	round := p.tx.PatchRound()
	if round.GetId() != start.GetId() || len(round.GetPatched()) < len(boots) {
		fail("not all machines have rebooted: %s", round.GetError())
	}
	for _, m := range p.machines {
		if m.boots == boots[m.name] {
			p.violate("round %s has passed machine %s without a reboot", round.GetId(), m.name)
		}
	}
}

func runMachinePatch(p *process, _ *site) {
	ask(p, &commandpb.PatchStart{Id: ids.New(), Names: p.machineNames()})
	p.waitUntil(patience, func() bool { return !p.tx.PatchRound().Runs() })
	if round := p.tx.PatchRound(); round.GetError() != "" || len(round.GetPatched()) == 0 {
		fail("no machine was patched, or not all: %s", round.GetError())
	}
}

func runJobCancel(p *process, _ *site) {
	job := choose(p, "job", activeJobs(p.world))
	force := p.chance(0.2)
	if force && job.GetSpec().Reverts() {
		p.site(job.GetSpec().GetWorkspace()).mayAbandon = true
	}
	ask(p, &commandpb.JobCancel{Id: job.GetId(), Force: force})
}
