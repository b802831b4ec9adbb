package ui

import (
	"slices"
	"strings"

	"waypoint/api/checkpointpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/internal/allowance"
)

// This file has the dialogs that fix a problem of a project.

func endMaintenanceDialog(v *view) (*dialog, error) {
	ref := v.app()
	d := &dialog{
		Title: "End the maintenance of " + appName(ref), Button: "End the maintenance",
		Back:    pageLink{appName(ref), appPath(ref)},
		Effects: []string{"Visitors reach the app again, instead of the maintenance page."},
	}
	d.run = func() (string, error) {
		request := &hostnamepb.SetMaintenanceRequest{App: ref, Off: true}
		_, err := hostnamepb.NewSiteServiceClient(v.changes()).SetMaintenance(v.ctx, request)
		return d.Back.Path, err
	}
	return d, nil
}

func testRestoreDialog(v *view) (*dialog, error) {
	ref := v.WorkspaceRef()
	choice := entered(v, "test", "now")
	d := &dialog{
		Title: "Test the restore of " + appName(ref), Button: "Continue",
		Back: pageLink{"Backups", projectFormPath(ref, "backups")},
		Effects: []string{"A test restores the newest backup into an offline copy, waits until its apps pass their " +
			"health checks, and removes the copy. The site itself does not change."},
		Fields: []dialogField{{
			Name: "test", Label: "What to do", Value: choice,
			Options: []dialogOption{
				{"now", "Run the test now"}, {"off", "Turn the weekly test off"}, {"on", "Turn the weekly test on"},
			},
			Hint: "Turn the weekly test off if an app cannot start without an outside service.",
		}},
	}
	d.run = func() (string, error) {
		if choice != "off" && choice != "on" {
			return submitRestoreTest(v)
		}
		request := &checkpointpb.SetTestRequest{
			Project: ref.GetProject(), Workspace: ref.GetWorkspace(), Off: choice == "off",
		}
		_, err := checkpointpb.NewBackupServiceClient(v.changes()).SetTest(v.ctx, request)
		return d.Back.Path, err
	}
	return d, nil
}

func submitRestoreTest(v *view) (string, error) {
	ref := v.WorkspaceRef()
	request := &checkpointpb.StatusRequest{Project: ref.GetProject(), Workspace: ref.GetWorkspace()}
	status, err := checkpointpb.NewBackupServiceClient(v.conn).Status(v.ctx, request)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(status.GetWorkspaces(), func(w *checkpointpb.WorkspaceStatus) bool {
		return w.GetWorkspace() == ref.GetWorkspace() && w.GetCheckpointId() != ""
	})
	if i < 0 {
		return "", errs.New(errs.NotFound, "%s has no complete backup in the bucket yet: back it up first", appName(ref))
	}
	spec := jobpb.NewRestoreTest(ref.GetProject(), status.GetWorkspaces()[i].GetCheckpointId())
	if err := checkRunners(v, spec); err != nil {
		return "", err
	}
	return submit(v, spec)
}

func confineDialog(v *view) (*dialog, error) {
	ref := v.WorkspaceRef()
	choice := entered(v, "allowances", "deny")
	d := &dialog{
		Title: "Confine project " + ref.GetProject(), Button: "Save", Back: pageLink{ref.GetProject(), projectPath(ref)},
		Effects: []string{"Jobs of this project's previews and limited tokens have the following allowances, which let them " +
			"become root on the machines: " + strings.Join(allowance.OfConfined(), ", ") + "."},
		Fields: []dialogField{{
			Name: "allowances", Label: "Allowances", Value: choice,
			Options: []dialogOption{{"deny", "Take them away"}, {"allow", "Keep them, and accept the risk"}},
			Hint:    "If a job needs an allowance that you took away, the job fails and reports which one.",
		}},
	}
	d.run = func() (string, error) {
		request := &projectpb.AllowRequest{Project: ref.GetProject(), Deny: allowance.OfConfined()}
		if choice == "allow" {
			request = &projectpb.AllowRequest{Project: ref.GetProject(), Allow: allowance.OfConfined()}
		}
		_, err := projectpb.NewProjectServiceClient(v.changes()).Allow(v.ctx, request)
		return d.Back.Path, err
	}
	return d, nil
}

// abandonRevertDialog cancels the job that reverts a failed update.
func abandonRevertDialog(v *view) (*dialog, error) {
	reply, err := jobpb.NewJobServiceClient(v.conn).Get(v.ctx, &jobpb.GetRequest{Id: v.PathValue("id")})
	if err != nil {
		return nil, err
	}
	job := reply.GetJob()
	if !job.GetSpec().Reverts() {
		return nil, errs.New(errs.Conflict, "this job does not revert an update: cancel it on its own page")
	}
	d := &dialog{
		Title: "Abandon the revert of " + appName(appOf(job, "")), Button: "Abandon the revert",
		Back:     pageLink{"Job", "/jobs/" + job.GetId()},
		Name:     job.GetSpec().GetProject(),
		Effects:  []string{"The job is canceled, and requests are no longer paused."},
		Warnings: []string{"This is the last resort. Apps and data stay in their current state, which may be only partly reverted."},
	}
	d.run = func() (string, error) {
		_, err := jobpb.NewJobServiceClient(v.changes()).Cancel(v.ctx, &jobpb.CancelRequest{Id: job.GetId(), Force: true})
		return d.Back.Path, err
	}
	return d, nil
}
