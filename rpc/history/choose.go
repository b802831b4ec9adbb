package history

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/errs"
)

// This file finds the backup that a user means.

// named returns the backup that the request names by its ID, or by what has followed it. It returns nil if the request
// asks for a time. For an update whose backup is gone, it makes the request ask for the time of that update.
func (p *planner) named(hasTarget func(*entry) bool) (*entry, error) {
	id, before := p.req.GetId(), p.req.GetBefore()
	if id != "" {
		at := slices.IndexFunc(p.entries, func(e *entry) bool {
			return strings.EqualFold(e.GetId(), id) || strings.EqualFold(e.saved.GetId(), id)
		})
		if at < 0 {
			return nil, errs.New(errs.NotFound, `workspace %s has no backup %s: see "waypoint backup list"`, p.Workspace, id)
		}
		return p.entries[at], nil
	}
	if before == "" {
		return nil, nil
	}
	began, err := p.findUpdate(before)
	if err != nil {
		return nil, err
	}
	for _, e := range p.entries {
		if precedes(e, before) && hasTarget(e) {
			return e, nil
		}
	}
	if began.IsZero() {
		return nil, errs.New(errs.NotFound, `workspace %s has no such backup from before %q: see "waypoint backup list"`,
			p.Workspace, before)
	}
	p.until = began
	p.say("There is no such backup from right before %s, which was deployed at %s.", before, p.timeText(began))
	return nil, nil
}

// precedes reports whether a value of -before stands for a backup.
func precedes(e *entry, before string) bool {
	switch before {
	case "restore":
		return e.GetReason() == backuppb.Reason_REASON_RESTORE
	case "takeover":
		return e.GetReason() == backuppb.Reason_REASON_TAKEOVER
	}
	return slices.ContainsFunc(e.GetDeployments(), func(name string) bool { return isVersion(name, before) })
}

// isVersion reports whether a name such as "web/v12" matches "web/v12" or "v12".
func isVersion(name, given string) bool { return name == given || strings.HasSuffix(name, "/"+given) }

// findUpdate returns when a version was deployed, or the zero time. It refuses a version that several apps have got in
// different jobs.
func (p *planner) findUpdate(version string) (began time.Time, _ error) {
	app, number, hasApp := strings.Cut(version, "/")
	if !hasApp {
		app, number = "", version
	}
	sequence, _ := strconv.ParseUint(strings.TrimPrefix(number, "v"), 10, 64) // No deployment has the number 0.
	var firstApp, firstJob string
	for _, counters := range p.tx.WorkspaceCounters(p.Project, p.Workspace) {
		ref := &apppb.Ref{Project: p.Project, Workspace: p.Workspace, App: counters.GetApp().GetApp()}
		d := p.tx.DeploymentNumbered(ref, sequence)
		if d == nil || d.GetDatabase() || (hasApp && ref.GetApp() != app) {
			continue
		}
		if firstApp != "" && d.GetFence().GetJobId() != firstJob {
			return began, errs.New(errs.Invalid, "several apps have got a %s at different times: use -before=%s/%[1]s or "+
				"-before=%[3]s/%[1]s", version, firstApp, ref.GetApp())
		}
		firstApp, firstJob = ref.GetApp(), d.GetFence().GetJobId()
		if created := d.GetCreatedAt().AsTime(); began.IsZero() || created.Before(began) {
			began = created
		}
	}
	return began, nil
}

// isCandidate reports whether a backup is old enough. Users see times in whole seconds. Without a time, the backups of
// restores do not count, because a command that is repeated must not undo itself.
func (p *planner) isCandidate(e *entry) bool {
	switch {
	case p.until.IsZero():
		return e.GetReason() != backuppb.Reason_REASON_RESTORE
	case p.req.GetBefore() != "":
		return e.time().Before(p.until)
	}
	return !e.time().Truncate(time.Second).After(p.until)
}

// newest returns the newest candidate that fits, or nil.
func (p *planner) newest(fits func(*entry) bool) *entry {
	for _, e := range p.entries {
		if p.isCandidate(e) && fits(e) {
			return e
		}
	}
	return nil
}

// choose returns the backup that the request names, or else the newest one that has the target, or nil.
func (p *planner) choose(what string, hasTarget func(*entry) bool) (*entry, error) {
	e, err := p.named(hasTarget)
	switch {
	case err != nil:
		return nil, err
	case e == nil:
		p.sayJustAfter(hasTarget)
		return p.newest(hasTarget), nil
	case !hasTarget(e):
		return nil, errs.New(errs.NotFound, `backup %s cannot bring back %s%s: see "waypoint backup list"`,
			e.GetId(), what, prefixed(", because ", e.GetObstacle()))
	}
	return e, nil
}

// sayJustAfter names a backup in the rest of the minute that the user has typed, who may know it as that of this minute.
func (p *planner) sayJustAfter(hasTarget func(*entry) bool) {
	if p.req.GetAt() == nil || !p.until.Equal(p.until.Truncate(time.Minute)) {
		return
	}
	for _, e := range slices.Backward(p.entries) {
		if !p.isCandidate(e) && hasTarget(e) && e.time().Sub(p.until) < time.Minute {
			p.say("Backup %s is of %s, just after that time. To take it, name its ID.", e.GetId(), p.timeText(e.time()))
			return
		}
	}
}

// chooseForSite is choose for the whole workspace. Unless the request names a backup, it prefers one that has apps and
// all data, and says which newer one it passes over.
func (p *planner) chooseForSite() (*entry, error) {
	hasSite := func(e *entry) bool { return e.whole != nil }
	e, err := p.choose("the whole workspace", hasSite)
	if e == nil {
		return nil, cmp.Or(err, p.errNoBackup("workspace "+p.Workspace, hasSite))
	}
	if p.req.GetId() != "" || precedes(e, p.req.GetBefore()) || p.lack(e) == "" {
		return e, nil
	}
	better := p.newest(func(other *entry) bool { return hasSite(other) && p.lack(other) == "" })
	if better == nil {
		return e, nil
	}
	p.say("The newer backup %s of %s is passed over, because it lacks %s.", e.GetId(), p.timeText(e.time()), p.lack(e))
	return better, nil
}

// lack names something that a backup of the whole workspace should have, and has not. It may return "".
func (p *planner) lack(e *entry) string {
	c := e.whole
	switch {
	case c.GetPartial():
		return strings.Join(c.GetLeftOut(), ", ")
	case len(c.GetApps()) == 0:
		return "apps"
	case c.GetKept() == nil:
		return ""
	}
	return p.withoutInstant(c)
}

// withoutInstant names a volume or a database that a kept checkpoint, or one that is kept now, cannot bring back
// although backups should have it. It may return "".
func (w *workspace) withoutInstant(c *checkpointpb.Checkpoint) string {
	for _, v := range c.GetVolumes() {
		if v.GetId() == "" && !w.tx.Project(w.Project).LeavesOut(w.Workspace, v.GetName()) {
			return "volume " + v.GetName()
		}
	}
	for _, db := range c.GetDatabases() {
		record := db.GetRecord()
		if (isRedis(record) || db.GetFailure() != "") && !record.GetSpec().GetLeftOut() && !record.IsFormer() {
			return "database " + db.GetName()
		}
	}
	return ""
}

// errNoBackup says that nothing is old enough, and what there is instead.
func (p *planner) errNoBackup(what string, hasTarget func(*entry) bool) error {
	for _, e := range slices.Backward(p.entries) {
		if hasTarget(e) && !p.until.IsZero() {
			return errs.New(errs.NotFound, `%s has no backup until %s: the oldest is of %s; see "waypoint backup list"`,
				what, p.timeText(p.until), p.timeText(e.time()))
		}
	}
	return errs.New(errs.NotFound, `%s has no backup: see "waypoint backup list" and "waypoint backup status"`, what)
}

func prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}
