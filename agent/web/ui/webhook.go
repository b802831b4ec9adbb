package ui

import (
	"crypto/rand"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/gitpb"
	"waypoint/api/projectpb"
	"waypoint/client/prepare"
	"waypoint/errs"
)

// webhookPage says what a Git host needs to report pushes.
type webhookPage struct {
	Ref       *apppb.Ref
	Project   *projectpb.Project
	URL, Note string // see prepare.WebhookURL
	Secret    string // only right after it was made, because the cluster never returns it
}

func loadWebhook(v *view) (any, error) {
	if err := v.projectManagersOnly(); err != nil {
		return nil, err
	}
	project, err := projectNamed(v, v.PathValue("project"))
	if err != nil {
		return nil, err
	}
	if project.GetSource() == nil {
		return nil, errs.New(errs.Conflict,
			"project %s has no Git repository, so it needs no webhook", project.GetName())
	}
	page := &webhookPage{Ref: v.WorkspaceRef(), Project: project}
	page.URL, page.Note = prepare.WebhookURL(v.ctx, v.conn, project.GetName())
	return page, nil
}

// renewWebhook stores a new secret, and leaves the other settings of the repository as they are.
func renewWebhook(v *view) (string, any, error) {
	loaded, err := loadWebhook(v)
	if err != nil {
		return "", nil, err
	}
	page := loaded.(*webhookPage)
	page.Secret = rand.Text()
	source := proto.CloneOf(page.Project.GetSource())
	source.Host = nil // The cluster keeps these settings while the URL stays.
	source.Posting = nil
	source.Credentials = &gitpb.Credentials{Webhook: page.Secret}
	request := &projectpb.ApplyProjectRequest{
		Name:      page.Project.GetName(),
		Source:    source,
		IfVersion: new(page.Project.GetVersion()),
	}
	if _, err := projectpb.NewProjectServiceClient(v.changes()).ApplyProject(v.ctx, request); err != nil {
		return "", nil, err
	}
	return "", page, nil
}
