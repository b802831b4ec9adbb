package subprocess

import (
	"os"
	"os/exec"
	"syscall"

	"waypoint/internal/procgroup"
)

// leaderScript waits until its input ends, which happens when the process that started the script ends in any way.
// Then the script ends all processes of its group.
const leaderScript = `trap "" TERM; read -r _; kill -TERM 0; sleep 5; kill -KILL 0`

// group is the process group of a command. Its leader is a shell, for two reasons: the group does not outlive this
// process if this process is killed, and the group's ID is not reused before end is called. On a machine without a
// shell, the command leads its group.
type group struct {
	leader *exec.Cmd // nil if the machine has no shell
	hold   *os.File  // closing this file ends the leader's input
}

func newGroup() (*group, error) {
	input, hold, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer input.Close()
	leader := exec.Command("/bin/sh", "-c", leaderScript)
	leader.Env = PublicEnviron(nil) // The command can read it.
	leader.Stdin = input
	leader.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := leader.Start(); err != nil {
		return &group{}, hold.Close()
	}
	return &group{leader, hold}, nil
}

// attr makes a process that is started with it a member of the group.
func (g *group) attr() *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Setpgid: true}
	if g.leader != nil {
		attr.Pgid = g.leader.Process.Pid
	}
	return attr
}

// of returns the group with the command that is in it.
func (g *group) of(command *os.Process) *procgroup.Group {
	if g.leader == nil {
		return &procgroup.Group{ID: command.Pid}
	}
	return &procgroup.Group{ID: g.leader.Process.Pid, Command: command.Pid}
}

// end ends the leader.
func (g *group) end() {
	if g.leader == nil {
		return
	}
	_ = g.leader.Process.Kill()
	_ = g.leader.Wait() // it was killed
	g.hold.Close()
}
