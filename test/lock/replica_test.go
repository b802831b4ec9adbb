package lock

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"waypoint/test/must"
)

func TestAReplicaIsCopiedAgainOnlyIfItsNextSegmentIsGone(t *testing.T) {
	t.Parallel()
	wantOfReplica(t, "testdata/behind.sh", `just promoted: waits
only the old timeline's file is gone: waits
only the old timeline's file is left: clones
`)
}

func TestARewoundReplicaStartsAlthoughItsPrimaryIsIdle(t *testing.T) {
	t.Parallel()
	wantOfReplica(t, "testdata/rewound.sh", `the replica is accepting connections
further checkpoints: 0
`)
}

// wantOfReplica runs a scenario with the functions of a replica, and compares what it prints.
func wantOfReplica(t *testing.T, scenario, want string) {
	t.Helper()
	const member = "../../database/postgres/"
	var script []byte
	for _, file := range []string{member + "sessions.sh", member + "replica.sh", "testdata/pair.sh", scenario} {
		text, err := os.ReadFile(file)
		must.NoError(t, err)
		script = append(script, text...)
	}
	dir, err := os.MkdirTemp("", "replica-") // another user cannot enter that of the test
	must.NoError(t, err)
	t.Cleanup(func() { must.NoError(t, os.RemoveAll(dir)) })
	_, port, err := net.SplitHostPort(freeAddr(t))
	must.NoError(t, err)

	cmd := exec.Command("timeout", "5m", "bash", "-c", string(script))
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + postgresBin(t) + ":" + os.Getenv("PATH"), "PGPORT=" + port}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: unprivileged(t, dir)}
	got, err := cmd.CombinedOutput()
	if err != nil || string(got) != want {
		t.Errorf("got %v:\n%s\nwant:\n%s", err, got, want)
	}
}
