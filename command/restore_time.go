package command

import (
	"time"

	"github.com/posener/complete"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/client/prepare"
	"waypoint/command/cli"
)

// restoreTimeLayout is how the time of a restore is shown.
const restoreTimeLayout = prepare.TimeLayout

// atFlag adds -at. Its help begins with usage, which says what the command does with the `time`.
func atFlag(f *cli.Flags, p *string, usage string) {
	f.String(p, "at", "", complete.PredictAnything,
		usage+`: "10:30" (the last one), "yesterday 18:00", "2026-03-01 10:30:15", "yesterday" or "2026-03-01" `+
			`(the day's end) in this machine's time zone, RFC 3339, or "15m" ago; default: the newest`)
}

// parseRestoreTime reads the value of -at for a database.
func parseRestoreTime(text string, now time.Time) (time.Time, error) {
	t, err := prepare.RestoreTime(text, now)
	if err != nil {
		return t, cli.Usagef("-at: %v", err)
	}
	return t, nil
}

// parseBackupTime reads the value of -at for a volume.
func parseBackupTime(text string, now time.Time) (*timestamppb.Timestamp, error) {
	t, err := prepare.BackupTime(text, now)
	if err != nil {
		return nil, cli.Usagef("-at: %v", err)
	}
	return t, nil
}
