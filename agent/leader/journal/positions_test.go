package journal

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/databasepb"
	"waypoint/database"
)

func TestAnEntryHasOnlyPositionsThatTheArchiveReaches(t *testing.T) {
	var peeked string
	var archiving error
	var actions []string
	run := func(_ context.Context, _, action string) (string, error) {
		actions = append(actions, action)
		if action == database.ActionPeek {
			return peeked, nil
		}
		return "", archiving
	}
	status := &databasepb.Status{
		Database: &databasepb.Database{Backups: &databasepb.Backups{FullAt: timestamppb.Now(), Timeline: 1}},
		Members:  []*databasepb.MemberStatus{{Role: databasepb.Role_ROLE_PRIMARY, InstanceId: "i"}},
	}
	db := &position{id: "id", name: "db"}
	all := positions{task: New(Config{RunAction: run, Now: time.Now}), all: []*position{db}}
	for _, step := range []struct {
		name, peeked string
		archiving    error
		switches     bool
		lsn, inexact string
	}{
		{"the first point", "1 0/100 7:7:", nil, true, "0/100", "a moment older"},
		{"no commit since", "1 0/200 7:7:", nil, false, "0/100", "a moment older"},
		{"an archive that is behind", "1 0/300 8:8:", errors.New("late"), true, "0/100", "only up to"},
		{"no commit since then", "1 0/400 8:8:", nil, true, "0/400", "a moment older"},
		{"a failover without a backup", "2 0/500 9:9:", nil, false, "0/400", "only up to"},
		{"other output", "psql: error", nil, false, "0/400", "only up to"},
	} {
		peeked, archiving, actions = step.peeked, step.archiving, nil
		db.failure = db.peek(t.Context(), all.task, status)
		all.archive(t.Context())
		lsn, inexact := all.archived()[0].GetLsn(), strings.Join(all.inexact(1), "")
		if slices.Contains(actions, database.ActionSwitchWAL) != step.switches || lsn != step.lsn || !strings.Contains(inexact, step.inexact) {
			t.Errorf("%s: the actions %q give the position %s, which is inexact because %s", step.name, actions, lsn, inexact)
		}
	}
}
