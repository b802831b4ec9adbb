package machine

import (
	"context"
	"fmt"

	"github.com/posener/complete"

	"waypoint/command/cli"
	"waypoint/command/operator"
	"waypoint/machine/admin/setup"
)

// backupFlags let "machine init" end with what "backup setup" does.
type backupFlags struct{ bucket *operator.BackupSetup }

func newBackupFlags(f *cli.Flags) backupFlags {
	bucket := operator.BackupFlags(f, "backup-")
	f.String(&bucket.Location, "backup", "", complete.PredictAnything,
		"back up to this `bucket`, like s3://BUCKET/PATH: see \"waypoint backup setup\"")
	return backupFlags{bucket}
}

func (b backupFlags) parse(env *cli.Env, restores bool) error {
	if restores && b.bucket.Location != "" {
		return cli.Usagef("a restored cluster keeps the bucket of its recovery file: leave out -backup")
	}
	return b.bucket.Parse(env)
}

// check refuses a path for the recovery file before any machine is changed.
func (b backupFlags) check(ctx context.Context, s *setup.Setup) error {
	if b.bucket.Location == "" {
		return nil
	}
	return b.bucket.CheckFile(ctx, s.Conn())
}

func (b backupFlags) apply(ctx context.Context, env *cli.Env, s *setup.Setup, asJSON bool) error {
	if b.bucket.Location == "" {
		return nil
	}
	result, err := b.bucket.Apply(ctx, s.Conn())
	if err != nil {
		return fmt.Errorf("%w\nThe machines are ready. Finish with \"waypoint backup setup\"", err)
	}
	w := env.Stdout
	if asJSON {
		w = env.Stderr
	}
	fmt.Fprintln(w)
	result.Show(w)
	return nil
}
