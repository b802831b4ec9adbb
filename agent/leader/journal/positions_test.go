package journal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/databasepb"
	"waypoint/database"
)

// statusWith describes a database with a backup, whose first member is its primary.
func statusWith(members int) *databasepb.Status {
	primary := &databasepb.MemberStatus{Role: databasepb.Role_ROLE_PRIMARY, InstanceId: "i"}
	others := slices.Repeat([]*databasepb.MemberStatus{{}}, members-1)
	return &databasepb.Status{
		Database: &databasepb.Database{Backups: &databasepb.Backups{FullAt: timestamppb.Now(), Timeline: 1}},
		Members:  slices.Insert(others, 0, primary),
	}
}

func TestAnEntryHasOnlyPositionsThatTheArchiveReaches(t *testing.T) {
	var peeked string
	var archiving error
	var actions []string
	run := func(_ context.Context, _, action string) (string, error) {
		actions = append(actions, action)
		if action == database.ActionPeek {
			return peeked + " 1048576", nil
		}
		return "", archiving
	}
	status := statusWith(3)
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

func TestLargeSegmentsEndOnlyOnceAMinute(t *testing.T) {
	const entries, spacing = 18, 9500 * time.Millisecond
	for _, c := range []struct {
		name                string
		segmentMiB, members int
		archiving           error
		switches            int
	}{
		{"a database of release 0.4", 4, 3, nil, entries},
		{"a database of release 0.3", 16, 3, nil, 3},
		{"one whose archive is behind", 16, 3, errors.New("late"), 3},
		{"one without a replica", 16, 1, nil, entries},
	} {
		now := time.Now()
		switches := 0
		run := func(_ context.Context, _, action string) (string, error) {
			if action == database.ActionPeek {
				return fmt.Sprintf("1 0/100 %d %d", now.Unix(), c.segmentMiB<<20), nil
			}
			switches++
			return "", c.archiving
		}
		db := &position{id: "id", name: "db"}
		all := positions{task: New(Config{RunAction: run, Now: func() time.Time { return now }}), all: []*position{db}}
		for range entries {
			db.failure = db.peek(t.Context(), all.task, statusWith(c.members))
			all.archive(t.Context())
			now = now.Add(spacing)
		}
		if switches != c.switches {
			t.Errorf("%s has ended %d segments, want %d", c.name, switches, c.switches)
		}
		if isBehind := c.switches < entries; strings.Contains(all.failure(), "once a minute") != isBehind {
			t.Errorf("%s has the note %q", c.name, all.failure())
		}
	}
}
