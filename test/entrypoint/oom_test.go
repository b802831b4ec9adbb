package entrypoint

import (
	"os"
	"syscall"
	"testing"

	"waypoint/entrypoint"
)

const printScore = `echo "score $(cat /proc/self/oom_score_adj)"`

func TestTheCommandAndItsSessionsGetTheOOMScoreWithoutPrivileges(t *testing.T) {
	d := deploy(t)
	l := launch{env: d.env(node(t).addr, entrypoint.EnvOOMScoreAdj+"=1000")}
	if os.Geteuid() == 0 {
		l.attr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	}
	start(t, l, "sh", "-c", printScore+"; exec sleep 600")
	d.awaitLog("score 1000")
	got, _, err := d.exec(within(t, testTimeout), d.instance().GetId(), "sh", "-c", printScore)
	if err != nil || got != "score 1000\n" {
		t.Errorf("the session prints %q, %v", got, err)
	}
}

func TestAnInitSystemGetsTheOOMScore(t *testing.T) {
	startInit(t, []string{entrypoint.EnvOOMScoreAdj + "=1000"}, printScore+"\n"+runS6).waitForStdout("score 1000")
}

func TestTheCommandRunsWithAnInvalidOOMScore(t *testing.T) {
	p := start(t, launch{env: []string{entrypoint.EnvOOMScoreAdj + "=-1000"}}, "sh", "-c", printScore+"; exec sleep 600")
	p.waitForStderr("keeping the score")
	p.waitForStdout("score ")
}
