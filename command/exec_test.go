package command

import (
	"errors"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/deploymentpb"
	"waypoint/api/errpb"
	"waypoint/api/execpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/test/clitest"
	"waypoint/test/must"
)

const execStart = "waypoint.exec.Exec/Start"

// serves makes the cluster handle exec with fn, which receives the first message.
func serves(f *clitest.Cluster, fn func(open *execpb.Open, receive func() (*execpb.Input, error), send func(*execpb.Output) error) error) {
	f.Streams[execStart] = func(stream grpc.ServerStream) error {
		receive := func() (*execpb.Input, error) {
			in := &execpb.Input{}
			err := stream.RecvMsg(in)
			return in, err
		}
		first, err := receive()
		if err != nil {
			return err
		}
		return fn(first.GetOpen(), receive, func(out *execpb.Output) error { return stream.SendMsg(out) })
	}
}

func stdoutOf(text string) *execpb.Output {
	return &execpb.Output{Kind: &execpb.Output_Stdout{Stdout: []byte(text)}}
}

// begun is the message that the command has started.
func begun() *execpb.Output {
	return &execpb.Output{Kind: &execpb.Output_Opened{Opened: &execpb.Opened{InstanceId: idA}}}
}

func exit(code int32) *execpb.Output {
	return &execpb.Output{Kind: &execpb.Output_Exit{Exit: &execpb.Exit{Code: code}}}
}

func execWorld(t *testing.T) *clitest.Fixture {
	t.Helper()
	w := newTestEnv(t)
	w.WriteProject("shop", "web")
	return w
}

func TestExecReturnsTheCommandsExitCode(t *testing.T) {
	w := execWorld(t)
	for _, code := range []int{0, 7, 137, 2} {
		var got *execpb.Open
		serves(w.Cluster, func(open *execpb.Open, _ func() (*execpb.Input, error), send func(*execpb.Output) error) error {
			got = open
			return errors.Join(send(stdoutOf("out\n")), send(&execpb.Output{Kind: &execpb.Output_Stderr{Stderr: []byte("err\n")}}), send(exit(int32(code))))
		})
		gave, stdout, stderr := w.Run("exec", "--", "ls", "-h", "-json")
		if gave != code || stdout != "out\n" || stderr != "err\n" {
			t.Errorf("exit code %d, want %d; %q, %q", gave, code, stdout, stderr)
		}
		want := &execpb.Open{SessionId: got.GetSessionId(), App: web(), Argv: []string{"ls", "-h", "-json"}}
		if !proto.Equal(got, want) || len(got.GetSessionId()) != fullID {
			t.Errorf("opened %v, want %v", got, want)
		}
	}
}

func TestRunUsesTheNewestDeployment(t *testing.T) {
	w := execWorld(t)
	w.Cluster.Answer(deployments+"ListDeployments", &deploymentpb.ListDeploymentsResponse{Deployments: []*deploymentpb.Deployment{
		{Id: "failed", App: web(), Sequence: 4, Status: deploymentpb.Status_STATUS_FAILED},
		{Id: idB, App: web(), Sequence: 3, Status: deploymentpb.Status_STATUS_SUCCEEDED},
		{Id: idA, App: web(), Sequence: 2, Status: deploymentpb.Status_STATUS_SUCCEEDED},
	}})
	for _, c := range []struct{ args, want string }{{"run -- rake db:migrate", idB}, {"run -deployment=v2 -- rake db:migrate", idA}} {
		serves(w.Cluster, func(open *execpb.Open, _ func() (*execpb.Input, error), send func(*execpb.Output) error) error {
			if open.GetDeploymentId() != c.want {
				return errs.New(errs.Invalid, "opened %v", open)
			}
			return errors.Join(send(stdoutOf("done\n")), send(exit(0)))
		})
		w.Prints("done\n", strings.Fields(c.args)...)
	}
	w.Cluster.Answer(deployments+"ListDeployments", &deploymentpb.ListDeploymentsResponse{})
	w.Fails(cli.ExitFailure, "shop/web has no deployment in workspace default", "run", "--", "ls")
}

func TestExecSendsAllOfStandardInput(t *testing.T) {
	w := execWorld(t)
	w.Stdin = strings.NewReader(strings.Repeat("x", 31<<10+5))
	serves(w.Cluster, func(open *execpb.Open, receive func() (*execpb.Input, error), send func(*execpb.Output) error) error {
		var total uint64
		if err := send(begun()); err != nil {
			return err
		}
		for {
			in, err := receive()
			switch {
			case err != nil:
				return err
			case in.GetStdinEof():
				return errors.Join(send(stdoutOf(strings.Repeat(".", int(total/1024)))), send(exit(0)))
			case len(in.GetStdin()) > 31<<10 || in.GetOffset() != total:
				return errs.New(errs.Invalid, "%d bytes at %d after %d", len(in.GetStdin()), in.GetOffset(), total)
			}
			total += uint64(len(in.GetStdin()))
		}
	})
	w.Prints(strings.Repeat(".", 31), "exec", "-i", "cat")
}

func TestExecWithTerminalUsesRawModeAndSendsResizes(t *testing.T) {
	w := execWorld(t)
	in, unblock := io.Pipe()
	defer unblock.Close()
	w.Stdin = in
	w.TTY.Streams = map[any]bool{in: true, w.Out: true}
	w.Environ = append(w.Environ, "TERM=xterm")
	serves(w.Cluster, func(open *execpb.Open, receive func() (*execpb.Input, error), send func(*execpb.Output) error) error {
		if !open.GetTty() || !open.GetStdin() || open.GetTerm() != "xterm" || open.GetSize().GetRows() != 40 || open.GetSize().GetColumns() != 100 {
			return errs.New(errs.Invalid, "opened %v", open)
		}
		if err := send(begun()); err != nil {
			return err
		}
		w.Interrupts <- syscall.SIGWINCH
		message, err := receive()
		if err != nil || message.GetSize().GetColumns() != 100 {
			return errs.New(errs.Invalid, "size: %v, %v", message, err)
		}
		w.Interrupts <- syscall.SIGTERM
		message, err = receive()
		if err != nil || message.GetSignal() != int32(syscall.SIGTERM) {
			return errs.New(errs.Invalid, "signal: %v, %v", message, err)
		}
		raw := w.TTY.RawMode()
		if raw != 1 {
			return errs.New(errs.Invalid, "the terminal is not raw")
		}
		return send(exit(3))
	})
	if code, _, stderr := w.Run("exec", "-it", "--", "sh"); code != 3 {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	if w.TTY.RawMode() != 0 {
		t.Error("the terminal stays raw")
	}
}

func TestThirdInterruptClosesExecSession(t *testing.T) {
	w := execWorld(t)
	serves(w.Cluster, func(_ *execpb.Open, receive func() (*execpb.Input, error), send func(*execpb.Output) error) error {
		if err := send(begun()); err != nil {
			return err
		}
		for range 2 {
			w.Interrupts <- syscall.SIGINT
			if in, err := receive(); err != nil || in.GetSignal() != int32(syscall.SIGINT) {
				return errs.New(errs.Invalid, "got %v, %v", in, err)
			}
		}
		w.Interrupts <- syscall.SIGINT
		for {
			if _, err := receive(); err != nil {
				return err
			}
		}
	})
	w.Fails(cli.ExitFailure, "interrupted", "exec", "--", "sleep", "1000")
}

func TestExecReportsWhySessionFailed(t *testing.T) {
	w := execWorld(t)
	serves(w.Cluster, func(_ *execpb.Open, _ func() (*execpb.Input, error), send func(*execpb.Output) error) error {
		return send(&execpb.Output{Kind: &execpb.Output_Refused{Refused: &errpb.Error{Kind: errs.NotFound, Message: "no such program: shh"}}})
	})
	w.Fails(cli.ExitFailure, "exec: no such program: shh", "exec", "shh")
	serves(w.Cluster, func(*execpb.Open, func() (*execpb.Input, error), func(*execpb.Output) error) error {
		return errs.New(errs.Unavailable, "exec: no instance of web v3 is attached now")
	})
	w.Fails(cli.ExitFailure, "Error: exec: no instance of web v3 is attached now\n", "exec", "sh")
	serves(w.Cluster, func(*execpb.Open, func() (*execpb.Input, error), func(*execpb.Output) error) error { return nil })
	w.Fails(cli.ExitFailure, "without an exit code", "exec", "sh")
}

func TestExecRequiresAnApp(t *testing.T) {
	w := newTestEnv(t)
	w.WriteProject("shop", "web", "worker")
	w.Fails(cli.ExitUsage, "select one with -app (web, worker)", "exec", "sh")
	w.Fails(cli.ExitUsage, "select an app with -app", "exec", "-p=other", "sh")
	w.Cluster.Answer(deployments+"ListInstances", &deploymentpb.ListInstancesResponse{Instances: []*deploymentpb.Instance{{Id: idA}}})
	serves(w.Cluster, func(open *execpb.Open, _ func() (*execpb.Input, error), send func(*execpb.Output) error) error {
		return errors.Join(send(stdoutOf(open.GetInstanceId())), send(exit(0)))
	})
	w.Prints(idA, "exec", "-instance=0000A", "sh")
}

func TestExecResumesBrokenStream(t *testing.T) {
	w := execWorld(t)
	w.TTY.Streams = map[any]bool{w.Err: true}
	streams := 0
	serves(w.Cluster, func(open *execpb.Open, receive func() (*execpb.Input, error), send func(*execpb.Output) error) error {
		streams++
		if streams == 1 {
			return errors.Join(send(begun()), send(stdoutOf("hello ")), errs.New(errs.Unavailable, "the node is lost"))
		}
		if open.GetResume().GetStdout() != 6 || open.GetInstanceId() != idA {
			return errs.New(errs.Invalid, "opened %v", open)
		}
		world := stdoutOf("world\n")
		world.Offset = 6
		if err := errors.Join(send(begun()), send(world), send(exit(4))); err != nil {
			return err
		}
		for {
			if in, err := receive(); err != nil || in.GetAck().GetExit() {
				return err
			}
		}
	})
	if code, stdout, stderr := w.Run("exec", "--", "greet"); code != 4 || stdout != "hello world\n" || stderr != "" {
		t.Errorf("exit code %d; %q, %q", code, stdout, stderr)
	}
}

func TestExecListShowsSessions(t *testing.T) {
	w := execWorld(t)
	at := func(before time.Duration) *timestamppb.Timestamp { return timestamppb.New(w.Now().Add(-before)) }
	w.Cluster.Answer("waypoint.exec.Exec/ListSessions", &execpb.ListSessionsResponse{Sessions: []*execpb.Session{
		{Id: "S1", App: web(), InstanceId: idA, Subject: "alice", Argv: []string{"sh", "-c", "echo a  b"}, StartedAt: at(time.Minute)},
		{Id: "S2", App: web(), InstanceId: idA, TokenId: "T", Argv: []string{strings.Repeat("x", 80)}, StartedAt: at(time.Hour), EndedAt: at(50 * time.Minute), Exit: &execpb.Exit{Code: 137}},
		{Id: "S3", App: web(), InstanceId: idA, Subject: "bob", Argv: []string{"ls"}, ArgvCut: true, StartedAt: at(time.Hour), EndedAt: at(time.Hour), Error: "its end is not known"},
	}})
	code, stdout, _ := w.Run("exec", "list", "-instance="+idA, "-running", "-limit=5")
	request := w.Cluster.Request("waypoint.exec.Exec/ListSessions").(*execpb.ListSessionsRequest)
	if code != 0 || request.GetInstanceId() != idA || !request.GetRunning() || request.GetPageSize() != 5 || request.GetApp().GetProject() != "shop" {
		t.Errorf("exit code %d, asked for %v", code, request)
	}
	for _, want := range []string{"WHO", `sh -c "echo a  b"`, "alice", "1m0s", "137", "10m0s", "ls…", "?", strings.Repeat("x", 59) + "…"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("%q is not in\n%s", want, stdout)
		}
	}
	if code, stdout, _ := w.Run("exec", "list", "-json"); code != 0 || !strings.Contains(stdout, `"its end is not known"`) {
		t.Errorf("exit code %d: %s", code, stdout)
	}
}

func TestExecRunsProgramNamedList(t *testing.T) {
	w := execWorld(t)
	serves(w.Cluster, func(open *execpb.Open, _ func() (*execpb.Input, error), send func(*execpb.Output) error) error {
		return errors.Join(send(stdoutOf(strings.Join(open.GetArgv(), "|"))), send(exit(0)))
	})
	w.Prints("list", "exec", "--", "list")
	w.Prints("list|x", "exec", "-app=web", "list", "x")
	w.Prints("list|x", "exec", "--", "list", "x")
}

func TestExecWarnsAboutInputThatItDoesNotForward(t *testing.T) {
	open := func(name string) *os.File {
		file, err := os.Open(name)
		must.NoError(t, err)
		t.Cleanup(func() { file.Close() })
		return file
	}
	pipe, writer, err := os.Pipe()
	must.NoError(t, err)
	defer pipe.Close()
	_, err = writer.WriteString("next line")
	must.NoError(t, errors.Join(err, writer.Close()))

	for _, c := range []struct {
		args  string
		stdin *os.File
		warns bool
	}{
		{"exec ls", pipe, true},
		{"exec -- psql", open("exec.go"), true},
		{"exec -i -- psql", open("exec.go"), false},
		{"exec -- psql", open(os.DevNull), false},
	} {
		w := execWorld(t)
		w.Stdin = c.stdin
		serves(w.Cluster, func(_ *execpb.Open, _ func() (*execpb.Input, error), send func(*execpb.Output) error) error {
			return send(exit(0))
		})
		if _, stderr := w.Succeeds(strings.Fields(c.args)...); strings.Contains(stderr, "Pass -i") != c.warns {
			t.Errorf("waypoint %s <%s printed %q", c.args, c.stdin.Name(), stderr)
		}
	}
	if left, err := io.ReadAll(pipe); string(left) != "next line" {
		t.Errorf("the calling script has %q left of its input: %v", left, err)
	}
}
