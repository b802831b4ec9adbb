package fsm

import (
	"time"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// tokenAge is how long the record of a token that has ended is kept for users
// to inspect. A token without a record is refused as well.
const tokenAge = 30 * 24 * time.Hour

// pruning removes at most limit rows of a table, so that an entry never takes long.
type pruning struct {
	o       *op
	limit   int
	removed int
	more    bool // whether some table may have more rows to remove
}

// prune removes what retention does not keep. An age or a number that is not set keeps
// everything of its kind.
func prune(o *op, c *commandpb.Prune) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	if c.GetMax() == 0 {
		return nil, errs.New(errs.Invalid, "a prune needs a bound")
	}
	p := &pruning{o: o, limit: int(c.GetMax())}
	if c.GetJobsKeep() > 0 {
		jobs := o.JobsEndedBeyond(int(c.GetJobsKeep()), p.limit)
		for _, job := range jobs {
			deleteJob(o, job)
		}
		p.noteRemoved(len(jobs))
	}
	if c.GetInstanceAge() != nil {
		p.removeDetached(o.position.time.Add(-c.GetInstanceAge().AsDuration()))
	}
	if c.GetExecSessionsKeep() > 0 {
		p.noteRemoved(drop(o, o.ExecSessionsBeyond(int(c.GetExecSessionsKeep()), p.limit)))
	}
	p.removeTokens()
	if o.active(nodeVersion2) {
		p.removeOperations(c)
	}
	p.reviewEarlierValues()
	return &commandpb.Result{Unchanged: p.removed == 0, More: p.more}, nil
}

// noteRemoved notes how many rows of a table were removed.
func (p *pruning) noteRemoved(rows int) {
	p.removed += rows
	p.more = p.more || rows >= p.limit
}

// removeTokens removes the records of tokens that ended long ago.
func (p *pruning) removeTokens() {
	ended := p.o.TokensEndedBefore(p.o.position.time.Add(-tokenAge), p.limit)
	if len(ended) > 0 && p.o.active(nodeVersion9) {
		passOnDescendants(p.o, ended)
	}
	p.noteRemoved(drop(p.o, ended))
}

// removeDetached removes the instances and runners that were last seen before the cutoff.
func (p *pruning) removeDetached(cutoff time.Time) {
	away := p.o.InstancesAwayBefore(cutoff, p.limit)
	for _, instance := range away {
		endUnknown(p.o, p.o.ExecSessionsIn(instance.GetId()), "its instance was pruned")
	}
	p.noteRemoved(drop(p.o, away))
	p.noteRemoved(drop(p.o, p.o.RunnersAwayBefore(cutoff, p.limit)))
}

// removeOperations removes old operations of the apps. The limit applies to all apps together.
func (p *pruning) removeOperations(c *commandpb.Prune) {
	left := p.limit
	for _, app := range c.GetApps() {
		if left == 0 || c.GetOperationsKeep() == 0 {
			break
		}
		old := p.o.Surplus(app, int(c.GetOperationsKeep()), left)
		for _, d := range old.Deployments {
			drop(p.o, p.o.ConfigVariables(state.DeploymentScope(app, d.GetId()), true))
		}
		builds := drop(p.o, old.Builds)
		artifacts := drop(p.o, old.Artifacts)
		deployments := drop(p.o, old.Deployments)
		releases := drop(p.o, old.Releases)
		// The limit is for each table, so the table that has lost the most rows counts.
		removed := max(builds, artifacts, deployments, releases)
		left -= removed
		p.removed += removed
	}
	p.more = p.more || left == 0
}

// drop deletes the rows and returns how many there were.
func drop[M state.Row](o *op, rows []M) int {
	for _, row := range rows {
		state.Delete(o.WriteTx, row)
	}
	return len(rows)
}
