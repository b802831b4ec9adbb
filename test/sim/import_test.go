package sim

import (
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// This file follows "waypoint import" in package command.

func importWork() *jobpb.ImportWork { return &jobpb.ImportWork{Source: "old-host"} }

// runImport tries the site or finishes its move, or does one after the other.
func runImport(p *process, _ *site) {
	s := p.site(mainWorkspace)
	if s.isImporting {
		fail("another command imports the site")
	}
	s.isImporting = true
	err := try(func() {
		if p.chance(0.4) {
			tryImport(p, s)
			p.reach("the trial of an import")
		}
		if p.chance(0.2) {
			fail("the user puts off the move")
		}
		finishImport(p, s)
	})
	s.isImporting = false
	check(err)
}

// prepareImport copies the files while the old site runs. It returns what that site writes until it is stopped.
func prepareImport(p *process, s *site) (lastWrites content) {
	spec := s.spec(jobpb.Operation_OPERATION_VOLUME_CREATE)
	spec.NewVolumes = p.shape.volumes
	spec.Import = importWork()
	id := submit(p, spec)
	files, lastWrites := p.storage.newWrite(), p.storage.newWrite()
	wanted := dataset{}
	for _, name := range p.shape.volumes {
		wanted[name] = files.with(lastWrites)
	}
	s.beginReplacement("import "+ids.New(), wanted)
	clear(s.replacement.unwanted) // Each pass removes the files that the old host does not have.
	s.replacement.isImport = true
	follow(p, id)
	copyVolumes(p, s, files)
	return lastWrites
}

func copyVolumes(p *process, s *site, files content) {
	if !isHalfImported(p.tx, s) {
		fail("the import has ended")
	}
	for _, name := range p.shape.volumes {
		upload(p, s, name, files)
	}
}

func isHalfImported(tx *state.Tx, s *site) bool {
	record := tx.Project(project).Import(s.workspace)
	return record != nil && !record.GetFinished()
}

func tryImport(p *process, s *site) {
	prepareImport(p, s)
	removeTrial(p)
	trial := p.site(trialWorkspace)
	fork := trial.spec(jobpb.Operation_OPERATION_WORKSPACE_FORK)
	fork.Fork = &jobpb.ForkWork{From: s.workspace}
	fork.Import = importWork()
	runJob(p, fork)
	upImported(p, trial)
}

func finishImport(p *process, s *site) {
	if isHalfImported(p.tx, s) && len(s.deployments()) > 0 {
		runDestroy(p, s) // The refusal of the import names this command.
	}
	copyVolumes(p, s, prepareImport(p, s))
	if err := try(func() { upImported(p, s) }); err != nil {
		if isHalfImported(p.tx, s) {
			runDestroy(p, s)
		}
		check(err)
	}
	removeTrial(p)
}

func upImported(p *process, s *site) {
	spec := s.spec(jobpb.Operation_OPERATION_UP)
	spec.Import = importWork()
	runJob(p, spec)
}

func removeTrial(p *process) {
	if p.tx.Fork(project, trialWorkspace).IsImportTrial() {
		runWorkspaceDestroy(p, p.site(trialWorkspace))
	}
}
