package data

import (
	"context"
	"errors"
	"fmt"
	"io"

	"waypoint/api/jobpb"
	"waypoint/internal/filetree"
	"waypoint/runner/volumes"
)

// RunVolumeJob backs up a volume, tests its backups or restores it, as the job's spec says.
func RunVolumeJob(ctx context.Context, j Job) error {
	verb := "restore"
	run := func(v *volumes.Job, ctx context.Context) (string, error) {
		return swapVolume(ctx, v, &volumes.Restore{Job: v})
	}
	switch j.Spec.GetOperation() {
	case jobpb.Operation_OPERATION_VOLUME_BACKUP:
		verb, run = "backup", (*volumes.Job).Backup
	case jobpb.Operation_OPERATION_VOLUME_TEST:
		verb, run = "test", (*volumes.Job).Test
	}
	name := verb + " " + j.Spec.GetVolume()
	err := j.Stage(name, "", func() (string, error) { return run(j.volume(name), ctx) })
	// The status of the volume shows the error next to the volume's name, so the stage's name is removed from it.
	return errors.Unwrap(err)
}

// ServeFiles lets a user list, read, write or replace the files of the job's volume. Output goes to the user.
func ServeFiles(ctx context.Context, j Job, user filetree.Conn, output io.Writer) error {
	v := j.volume("")
	v.Output = io.MultiWriter(v.Output, output)
	v.Copies.Output = v.Output
	v.Progress = func(message string) { fmt.Fprintln(v.Output, message) }
	if j.Spec.GetFiles().GetAccess() != jobpb.FilesWork_ACCESS_REPLACE {
		return volumes.ServeFiles(ctx, v, user)
	}
	_, err := swapVolume(ctx, v, &volumes.Upload{Job: v, User: user})
	return err
}

// RestoreFiles copies a file or a directory from a backup into a volume, as the job's spec says.
func RestoreFiles(ctx context.Context, j Job) error {
	name := "restore " + j.Spec.GetVolume()
	return j.Stage(name, "", func() (string, error) { return volumes.RestoreFiles(ctx, j.volume(name)) })
}

// swapVolume runs a swap that stops the volume's apps itself, within the caller's stage. It returns the last message.
func swapVolume(ctx context.Context, v *volumes.Job, swap Swap) (message string, err error) {
	driver := Driver{
		Items: []Item{{Swap: swap, Title: "volume " + v.Spec.GetVolume(), InstallStage: Stage{Name: "install"}}},
		RunStage: func(_, _ string, step func() (string, error)) (err error) {
			message, err = step()
			return err
		},
		Warn: func(err error) { fmt.Fprintf(v.Output, "Warning: %v\n", err) },
	}
	err = driver.Run(ctx, Unframed)
	return message, err
}

// RunPart does, on this machine, the work on one volume for a job that forks, backs up or restores a workspace.
func RunPart(ctx context.Context, j Job) error {
	name := "volume " + j.Spec.GetVolume()
	err := j.Stage(name, "", func() (string, error) {
		switch {
		case j.Spec.SavesCheckpoint():
			return volumes.Save(ctx, j.volume(name), j.toolImage)
		case j.Spec.GetCheckpoint().GetStep() != jobpb.CheckpointWork_STEP_UNSPECIFIED:
			return restorePart(ctx, j, name)
		}
		return volumes.Fork{Job: j.volume(name)}.Here(ctx)
	})
	return errors.Unwrap(err) // The waiting job has a stage of the same name.
}
