//go:build linux

package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"waypoint/test/hosts"
)

// buildNoise matches the lines of BuildKit, with or without the name of an app.
var buildNoise = regexp.MustCompile(`^(\S+\s+\|\s*)?(#|$)`)

// lab is the state that the steps of "make demo-machines" share. The script test/hosts/lab runs its machines.
type lab struct {
	dir    string
	out    *screen
	guests *hosts.Ledger
}

// runOnMachines runs the steps of "make demo-machines" or "make picture" in a new lab, and takes that down.
func runOnMachines(ctx context.Context, out *screen, which string) error {
	dir, err := os.MkdirTemp("", "waypoint-demo-")
	if err != nil {
		return err
	}
	l := &lab{dir: dir, out: out, guests: hosts.NewLedger(guestbook{}, hosts.Dialer(dir))}

	// The guard has a session of its own, so it survives Ctrl-C, and takes the lab down when its input ends.
	guard := l.command(context.WithoutCancel(ctx), "guard")
	guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	guard.Stderr = os.Stderr
	alive, err := guard.StdinPipe()
	if err != nil {
		return err
	}
	if err := guard.Start(); err != nil {
		return err
	}

	steps := l.steps()
	if which == "picture" {
		steps = l.pictureSteps()
	}
	err = runSteps(ctx, out, steps)
	out.say("")
	out.say("Stopping everything that the demo has started ...")
	return errors.Join(err, alive.Close(), guard.Wait())
}

// steps returns the steps of "make demo-machines".
func (l *lab) steps() []step {
	return []step{
		{"Three machines with Debian", l.startMachines},
		{"One command makes them a cluster", l.initCluster},
		{"Deploy a web app with a database, and a volume for pictures", l.deployGuestbook},
		{"Switch off the machine with the volume and the database's primary", l.cutPower},
		{"Deploy the next version with the two others", l.deployWithout},
	}
}

func (l *lab) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "test/hosts/lab", args...)
	cmd.Env = append(os.Environ(), "LAB="+l.dir)
	return cmd
}

func (l *lab) do(ctx context.Context, args ...string) error {
	_, err := hosts.Output(l.command(ctx, args...))
	return err
}

// show runs a command on the laptop, and prints it with its output, except that of BuildKit.
func (l *lab) show(ctx context.Context, args ...string) error {
	cmd := l.command(ctx, append([]string{"laptop"}, args...)...)
	l.out.command(args...)
	printed, err := cmd.CombinedOutput()
	for line := range strings.Lines(string(printed)) {
		if !buildNoise.MatchString(strings.TrimSpace(line)) {
			l.out.quote(strings.ReplaceAll(line, l.dir+"/home", "~"))
		}
	}
	return err
}

// query runs a command of waypoint with -json.
func (l *lab) query(ctx context.Context, reply proto.Message, args ...string) error {
	printed, err := hosts.Output(l.command(ctx, append(append([]string{"laptop", "waypoint"}, args...), "-json")...))
	if err != nil {
		return err
	}
	return protojson.Unmarshal([]byte(printed), reply)
}

func (l *lab) startMachines(ctx context.Context) error {
	l.out.say("Each machine has its own network, disk, systemd, sshd and Docker engine. There is no registry.")
	for _, command := range []string{"up bin", "new ready a b c", "on a b c"} {
		if err := l.do(ctx, strings.Fields(command)...); err != nil {
			return err
		}
	}
	l.out.passed("the laptop reaches a, b and c by SSH")
	return nil
}

func (l *lab) initCluster(ctx context.Context) error {
	return l.show(ctx, "waypoint", "machine", "init", "root@a", "root@b", "root@c", "-domain="+hosts.Domain)
}
