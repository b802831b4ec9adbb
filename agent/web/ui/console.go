package ui

import (
	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/database"
	"waypoint/database/inapp"
	"waypoint/database/primary"
	"waypoint/errs"
)

// This file is "waypoint database connect" for the browser, in the terminal of exec.go.

// consolePage is the console of a database block, or of a database that runs as an app.
type consolePage struct {
	Ref  *apppb.Ref
	Kind string // "database" or "app"
	// session returns the session that starts the database's client for the user "app" or "admin".
	session func(user string) (*execpb.Open, error)
}

func consolePath(ref *apppb.Ref) string { return projectFormPath(ref, "console/"+ref.GetApp()) }

func loadConsole(v *view) (any, error) { return findConsole(v) }

func findConsole(v *view) (*consolePage, error) {
	if err := v.developersOnly(); err != nil {
		return nil, err
	}
	ref := v.storageRef()
	blocks, err := listDatabases(v, v.WorkspaceRef())
	if err != nil {
		return nil, err
	}
	if status := databaseNamed(blocks, ref.GetApp()); status != nil {
		session := func(user string) (*execpb.Open, error) { return primary.Session(status, database.ActionShell, user) }
		return &consolePage{ref, "database", session}, nil
	}
	status, err := deploymentpb.NewDeploymentServiceClient(v.conn).Status(v.ctx, &deploymentpb.StatusRequest{App: ref})
	if err != nil {
		return nil, err
	}
	if len(status.GetApps()) == 0 {
		return nil, errs.New(errs.NotFound, "there is no database %s", appName(ref))
	}
	session := func(user string) (*execpb.Open, error) { return inapp.Session(status.GetApps()[0], user), nil }
	return &consolePage{ref, "app", session}, nil
}

// streamConsole looks the database up for each session, because its primary may have changed. The script's command is
// the user.
func streamConsole(_ *Server, v *view, conn *socket, _ page) error {
	return runShells(v, conn, func(from *shellOpen) (*execpb.Open, error) {
		if from.Command != "app" && from.Command != "admin" {
			return nil, errs.New(errs.Invalid, "choose the user with which to connect")
		}
		page, err := findConsole(v)
		if err != nil {
			return nil, err
		}
		return page.session(from.Command)
	})
}
