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
