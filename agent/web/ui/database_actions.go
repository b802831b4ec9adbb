package ui

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"waypoint/api/databasepb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/client/exec"
	"waypoint/database"
	"waypoint/database/primary"
	"waypoint/errs"
)

const (
	measureLimit   = 20 * time.Second
	switchoverPoll = 250 * time.Millisecond
	// maxMemberOutput is how many bytes are kept of each output of a command in a member.
	maxMemberOutput = 4 << 10
)

func backUpDatabase(v *view) (string, error) {
	s, _, err := findDatabase(v)
	if err != nil {
		return "", err
	}
	if _, err := primary.Of(s); err != nil {
		return "", err
	}
	request := &databasepb.RequestBackupRequest{Id: s.GetDatabase().GetId()}
	_, err = databasepb.NewDatabaseServiceClient(v.changes()).RequestBackup(v.ctx, request)
	return partPath("database", v.storageRef()), err
}

// measureDatabase asks the primary for the size of its files, which the cluster does not record.
func measureDatabase(v *view) (string, error) {
	s, _, err := findDatabase(v)
	if err != nil {
		return "", err
	}
	member, err := primary.Of(s)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(v.ctx, measureLimit)
	defer cancel()
	out, err := runInMember(ctx, v, &execpb.Open{
		App: v.storageRef(), InstanceId: member.GetInstanceId(), Argv: []string{"du", "-sk", database.DataDir},
	})
	// The sum counts also if du fails, as it does when a file is deleted meanwhile.
	var kibibytes uint64
	if _, unreadable := fmt.Sscan(out, &kibibytes); unreadable != nil {
		return "", fmt.Errorf("measure the database: %w", cmp.Or(err, unreadable))
	}
	return withQuery(partPath("database", v.storageRef()), "bytes", fmt.Sprint(kibibytes<<10)), nil
}

// memberOutput keeps the beginning of what is written to it.
type memberOutput struct {
	mu   sync.Mutex // A write can outlast a session that ends early.
	data []byte
}

func (o *memberOutput) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.data = append(o.data, p[:min(len(p), maxMemberOutput-len(o.data))]...)
	return len(p), nil
}

func (o *memberOutput) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return string(o.data)
}

// runInMember runs a command, and returns its standard output, also if it has failed.
func runInMember(ctx context.Context, v *view, open *execpb.Open) (string, error) {
	var stdout, stderr memberOutput
	cfg := exec.Config{Open: open, Stdout: &stdout, Stderr: &stderr}
	code, err := exec.Run(ctx, execpb.NewExecClient(v.changes()), cfg)
	if err == nil && code != 0 {
		err = errs.New(errs.Conflict, "the command in the primary exited with code %d: %s", code, stderr.String())
	}
	return stdout.String(), err
}

func switchoverDialog(v *view) (*dialog, error) {
	s, _, err := findDatabase(v)
	if err != nil {
		return nil, err
	}
	open, err := primary.Switchover(s)
	if err != nil {
		return nil, err
	}
	member := s.With(databasepb.Role_ROLE_PRIMARY).GetMember()
	d := &dialog{
		Title:    "Switch over " + s.GetDatabase().Name(),
		Button:   "Switch over",
		Progress: "Waiting for the new primary …",
		Back:     storageLink("database", v.storageRef()),
		// A form that is sent twice must not switch back.
		Subject: s.GetDatabase().GetId() + " " + member.GetName(),
		Effects: []string{
			fmt.Sprintf("A replica that has all writes takes over from %s on %s.", member.GetName(), member.GetHost()),
			"This takes a few seconds. Open connections are closed, and new connections wait.",
		},
	}
	d.run = func() (string, error) {
		// Closing the page must not kill the command halfway.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(v.ctx), primary.SwitchoverLimit)
		defer cancel()
		if _, err := runInMember(ctx, v, open); err != nil {
			return "", err
		}
		return d.Back.Path, awaitSwitchover(ctx, v, s)
	}
	return d, nil
}

// awaitSwitchover waits for the new primary. Until then, the database's page would look like that of an outage.
func awaitSwitchover(ctx context.Context, v *view, before *databasepb.Status) error {
	ticks := time.Tick(switchoverPoll)
	for {
		now, _, err := findDatabase(v)
		if err != nil || primary.HasSwitched(before, now) {
			return err
		}
		select {
		case <-ticks:
		case <-ctx.Done():
			return errs.New(errs.Conflict, "the switchover has not finished (%s): watch the database's page", now.GetSummary())
		}
	}
}

func replaceDatabaseDialog(v *view) (*dialog, error) {
	s, all, err := findDatabase(v)
	if err != nil {
		return nil, err
	}
	db := s.GetDatabase()
	with := databaseNamed(all, v.FormValue("with")).GetDatabase()
	if with == nil || with == db {
		return nil, errs.New(errs.NotFound, "there is no other database %q in this workspace", v.FormValue("with"))
	}
	d := &dialog{
		Title:   replaceLink(db, with).Text,
		Button:  "Replace",
		Back:    storageLink("database", db.GetApp()),
		Name:    db.Name(),
		Subject: db.GetId() + " " + with.GetId(),
		Effects: []string{
			fmt.Sprintf("Database %s gets the name and the URL of %s, so the apps use it without a deployment. "+
				"The apps have no database while its members restart.", with.Name(), db.Name()),
			"The replaced database keeps running under another name, with its data and backups, so you can switch back.",
		},
	}
	d.warn(fmt.Sprintf("The apps will no longer see data that exists only in %s, such as their latest writes.", db.Name()))
	d.run = func() (string, error) {
		spec := &jobpb.Spec{
			Operation: jobpb.Operation_OPERATION_DATABASE_REPLACE,
			Project:   db.GetApp().GetProject(),
			Workspace: v.Workspace(),
			Database:  &jobpb.DatabaseWork{Name: db.Name(), With: with.Name()},
			// The host of the former database may be lost.
			Target: &jobpb.Target{Host: with.GetSpec().GetPlacement().GetRunnerHost()},
		}
		if err := checkRunners(v, spec); err != nil {
			return "", err
		}
		return submit(v, spec)
	}
	return d, nil
}
