package ui

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/jobpb"
	"waypoint/api/outdatedpb"
	"waypoint/api/workspacepb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/cron"
)

// This file has the dialogs that update the images of a workspace.

// suggestedWindow is in the form of a workspace that has no weekly update.
const suggestedWindow = "sun 03:00 UTC"

// imageDialog returns a dialog about the images of the chosen workspace, without its action.
func imageDialog(v *view, title string) (*dialog, *imageList, error) {
	ref := v.app()
	ref.Workspace = v.Workspace()
	images, err := loadImages(v, ref)
	if err == nil && (images == nil || !images.FollowsTags()) {
		err = errs.New(errs.NotFound, "%s runs no ready-made images, so there is nothing to update", appName(ref))
	}
	return &dialog{Title: title + " " + appName(ref), Back: pageLink{ref.GetProject(), projectPath(ref)}}, images, err
}

func rehearseDialog(v *view) (*dialog, error) {
	d, images, err := imageDialog(v, "Rehearse the update of")
	if err != nil {
		return nil, err
	}
	d.Button = "Rehearse"
	d.Effects = []string{
		images.describeNewer(),
		"The newer builds run in an offline copy of the site, with their migrations. The copy's pages, files and rows are " +
			"compared before and after the update, and then the copy is removed. The site itself does not change.",
	}
	d.run = func() (string, error) { return submitUpdate(v, images, jobpb.NewRehearsal) }
	return d, nil
}

func updateDialog(v *view) (*dialog, error) {
	d, images, err := imageDialog(v, "Update")
	if err != nil {
		return nil, err
	}
	d.Button = "Update"
	d.Effects = []string{
		images.describeNewer(),
		"Requests are paused while the new versions start. If anything fails, all versions, files and rows are rolled back. " +
			"Afterward, managed databases get their newest builds. That step is not rolled back.",
	}
	d.Fields = []dialogField{{
		Name: "unrehearsed", Label: "Skip the rehearsal", Checkbox: true, Value: v.PostFormValue("unrehearsed"),
		Hint: "Otherwise the update is first tried on a copy, if there is enough disk space. Only a rehearsal detects that an update deletes data.",
	}}
	d.run = func() (string, error) {
		return submitUpdate(v, images, func(spec *jobpb.Spec) *jobpb.Spec {
			spec.RehearseFirst = v.PostFormValue("unrehearsed") == ""
			return spec
		})
	}
	return d, nil
}

// submitUpdate queues an update, which adapt may change or replace.
func submitUpdate(v *view, images *imageList, adapt func(*jobpb.Spec) *jobpb.Spec) (string, error) {
	request := &workspacepb.InspectRequest{Project: images.GetProject(), Workspace: images.GetWorkspace()}
	found, err := workspacepb.NewWorkspaceServiceClient(v.conn).Inspect(v.ctx, request)
	if err != nil {
		return "", err
	}
	spec := adapt(&jobpb.Spec{
		Operation:   jobpb.Operation_OPERATION_UPDATE,
		Project:     images.GetProject(),
		Workspace:   images.GetWorkspace(),
		Target:      &jobpb.Target{Host: found.GetHost()},
		PruneRetain: deployRetain,
	})
	if err := checkRunners(v, spec); err != nil {
		return "", err
	}
	return submit(v, spec)
}

// describeNewer says what the last check has found.
func (l *imageList) describeNewer() string {
	var newer []string
	for _, image := range l.GetImages() {
		if followed := image.GetFinding().GetFollowed(); len(followed) > 0 {
			newer = append(newer, fmt.Sprintf("version %s for %s", followed[0].GetNumber(), image.GetName()))
		} else if image.GetState() == outdatedpb.State_STATE_OUTDATED {
			newer = append(newer, "a newer build for "+image.GetName())
		}
	}
	return "The registries are checked again first. The last check found " + cmp.Or(strings.Join(newer, ", "), "nothing to update") + "."
}

func weeklyDialog(v *view) (*dialog, error) {
	d, images, err := imageDialog(v, "Weekly update of")
	if err != nil {
		return nil, err
	}
	window := images.GetWindow()
	values := map[string]string{
		"start":   cmp.Or(window.GetStart(), suggestedWindow),
		"follow":  cmp.Or(window.GetFollow(), outdatedpb.FollowNone),
		"min-age": amount.Span(outdatedpb.DefaultMinAge),
	}
	if window != nil {
		values["min-age"] = amount.Span(window.GetMinAge().AsDuration())
	}
	for name := range values {
		if value := v.PostFormValue(name); v.PostForm.Has(name) {
			values[name] = strings.TrimSpace(value)
		}
	}
	d.Button = "Save"
	d.Effects = []string{
		"Each week, the cluster tries newer builds on a copy of the site, and installs them if nothing gets worse. " +
			"You are notified of what was installed or held back.",
	}
	d.Fields = []dialogField{
		{Name: "start", Label: "Time", Value: values["start"], Hint: `Such as "sun 03:00 Europe/Berlin", or "off".`},
		{
			Name: "follow", Label: "Versions", Value: values["follow"], Hint: "An update never installs another major version.",
			Options: []dialogOption{
				{outdatedpb.FollowNone, "Only new builds of the same tags"},
				{outdatedpb.FollowPatch, "Also patches, such as 1.2.4 after 1.2.3"},
				{outdatedpb.FollowMinor, "Also minor versions, such as 1.3.0 after 1.2.3"},
			},
		},
		{Name: "min-age", Label: "Minimum age", Value: values["min-age"], Hint: "This leaves publishers time to replace a broken build."},
	}
	d.run = func() (string, error) { return d.Back.Path, saveWindow(v, images, values) }
	return d, nil
}

// saveWindow stores the values of weeklyDialog.
func saveWindow(v *view, images *imageList, values map[string]string) error {
	window := &outdatedpb.Window{}
	if values["start"] != "off" {
		if _, err := cron.ParseWeekly(values["start"]); err != nil {
			return errs.New(errs.Invalid, "%w", err)
		}
		minAge, err := amount.ParseDuration(values["min-age"])
		if err != nil {
			return errs.New(errs.Invalid, `the minimum age must be like "3d" or "12h"`)
		}
		window = outdatedpb.NewWindow(values["start"], values["follow"])
		window.MinAge = durationpb.New(minAge)
	}
	request := &outdatedpb.ConfigureRequest{Project: images.GetProject(), Workspace: images.GetWorkspace(), Window: window}
	_, err := outdatedpb.NewOutdatedServiceClient(v.changes()).Configure(v.ctx, request)
	return err
}
