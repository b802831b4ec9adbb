package ui

import (
	"cmp"
	"slices"
	"time"

	"waypoint/api/jobpb"
	"waypoint/api/previewpb"
	"waypoint/client/prepare"
	"waypoint/errs"
)

// These are the steps of a deletion that have jobs.
const (
	stepBackUp  = "backup"
	stepDestroy = "destroy"
)

// lastBackupLifetime is how long after its end a backup counts as the last one. Later, apps have written too much
// since.
const lastBackupLifetime = 10 * time.Minute

// deletionPage follows one step of a deletion, and leads to the next one.
type deletionPage struct {
	prepare.Removal
	BacksUp  bool
	Jobs     []*jobpb.Job
	Previews []*previewpb.Preview // that are still being removed
	IsDone   bool                 // the step has succeeded
	Failure  string
	Links    []pageLink // to the ways on after a failure
}

// HasNextStep reports whether the deletion goes on after this step.
func (p *deletionPage) HasNextStep() bool { return p.BacksUp || p.Workspace == "" }

func loadDeletion(v *view) (any, error) { return followDeletion(v) }

func followDeletion(v *view) (*deletionPage, error) {
	removal, err := removalOf(v)
	if err != nil {
		return nil, err
	}
	query := v.URL.Query()
	p := &deletionPage{Removal: removal, BacksUp: query.Get("step") == stepBackUp}
	for _, id := range query["job"] {
		answer, err := jobpb.NewJobServiceClient(v.conn).Get(v.ctx, &jobpb.GetRequest{Id: id})
		if err != nil {
			return nil, err
		}
		p.Jobs = append(p.Jobs, answer.GetJob())
	}
	if p.BacksUp {
		p.judge(v, "no-backup", "Continue without a last backup")
		return p, nil
	}
	previews, err := listPreviews(v, p.Project)
	if err != nil {
		return nil, err
	}
	p.Previews = slices.DeleteFunc(previews.GetPreviews(), func(preview *previewpb.Preview) bool {
		return p.Workspace != "" && preview.GetWorkspace() != p.Workspace
	})
	p.judge(v, "force", "Continue without lost machines")
	return p, nil
}

// judge sets IsDone, or Failure and Links. After a failure, the user may try again with an option of the dialog.
func (p *deletionPage) judge(v *view, option, optionText string) {
	p.IsDone = len(p.Previews) == 0
	for _, job := range p.Jobs {
		switch {
		case job.GetEndedAt() == nil:
			p.IsDone = false
		case job.GetState() != jobpb.State_STATE_SUCCEEDED:
			p.Failure = jobTitle(job) + " did not succeed: " + cmp.Or(job.GetError(), "it was canceled")
		}
	}
	dialog := deletePath(p.Project, "") + "?" + deletionOptions(v).Encode()
	isRecent := func(job *jobpb.Job) bool { return v.now.Sub(job.GetEndedAt().AsTime()) < lastBackupLifetime }
	switch {
	case p.Failure != "":
		p.Links = []pageLink{{"Try again", dialog}, {optionText, withQuery(dialog, option, "on")}}
	case p.IsDone && p.BacksUp && !slices.ContainsFunc(p.Jobs, isRecent):
		p.Failure = "The last backup is now out of date, because the apps kept writing data."
		p.Links = []pageLink{{"Try again", dialog}}
	}
	p.IsDone = p.IsDone && p.Failure == ""
}

// continueDeletion begins the step after the one in the page's address.
func continueDeletion(v *view) (string, error) {
	p, err := followDeletion(v)
	if err != nil {
		return "", err
	}
	if !p.IsDone || !p.HasNextStep() {
		return v.URL.RequestURI(), nil
	}
	d, err := planDeletion(v)
	if err != nil {
		return "", err
	}
	if p.BacksUp && d.subject() == v.URL.Query().Get("subject") {
		return d.destroy(v)
	}
	isInUse := func(w doomedWorkspace) bool { return !w.found.GetContents().AppsAndData().IsEmpty() }
	if p.BacksUp || slices.ContainsFunc(d.workspaces, isInUse) {
		return "", errs.New(errs.Conflict, "project %s has changed since you confirmed the deletion, "+
			"so the deletion stopped: start it again in the project's settings", p.Project)
	}
	return destroyEmptyProject(v, p.Project)
}
