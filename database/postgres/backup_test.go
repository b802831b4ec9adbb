package postgres

import (
	"os/exec"
	"testing"
)

func TestWorkersOfPgBackRestKeepTheStoreOfTheirCommand(t *testing.T) {
	const before = `set -euo pipefail
		config=. volume=. data=.
		echo repo1-path=old >pgbackrest.conf
	`
	// The store changes after each start of pgBackRest, whose worker then prints its configuration.
	const standIns = `
		await_store() { :; }
		exempt_patroni() { :; }
		archive_inherited() { :; }
		maintenance() { "$@"; }
		backups=.
		pgbackrest() {
			echo repo1-path=new >pgbackrest.conf
			[[ $1 == stanza-create ]] || sh -c 'cat "$PGBACKREST_CONFIG"'
		}
	`
	for _, actions := range []string{"(backup full); backup full", "(archive segment); archive segment"} {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", before+backupScript+standIns+actions)
		cmd.Dir = t.TempDir()
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != "repo1-path=old\nrepo1-path=new\n" {
			t.Errorf("%s: the workers have read %q: %v", actions, out, err)
		}
	}
}

func TestASegmentOfAnOldTimelineThatIsArchivedTwiceBlocksNothing(t *testing.T) {
	const before = `set -euo pipefail
		config=. volume=. data=.
		mkdir -p pg_wal/archive_status
		touch pgbackrest.conf pg_wal/00000002.history pg_wal/archive_status/000000010000000000000012.done
	`
	const standIns = `
		sql() { echo 00000002; }
		pgbackrest() { echo "ERROR: [104]: archive-push command encountered error(s): repo1: [$ERROR]" >&2; return 104; }
	`
	for _, action := range []string{"archive_inherited", "archive pg_wal/000000010000000000000012"} {
		for failure, isHarmless := range map[string]bool{"ArchiveDuplicateError": true, "FileWriteError": false} {
			cmd := exec.CommandContext(t.Context(), "bash", "-c", before+backupScript+standIns+"ERROR="+failure+"; "+action)
			cmd.Dir = t.TempDir()
			if out, err := cmd.CombinedOutput(); (err == nil) != isHarmless {
				t.Errorf("%s with %s: the result is %v, want success: %t\n%s", action, failure, err, isHarmless, out)
			}
		}
	}
}
