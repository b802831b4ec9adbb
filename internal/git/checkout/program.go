package checkout

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"waypoint/errs"
	"waypoint/internal/git/remote"
)

const (
	killDelay = 5 * time.Second // the time between SIGTERM and SIGKILL
	maxShown  = 16 << 10        // bytes of messages of one command
	// passwordHelper is a credential helper that prints the credentials from the environment, which only processes
	// of the same user can read. Other users could read arguments, and files could be left behind.
	passwordHelper = `!f() { test "$1" = get && ` +
		`printf 'username=%s\npassword=%s\n' "$WAYPOINT_GIT_USERNAME" "$WAYPOINT_GIT_PASSWORD"; }; f`
)

// errUnadvertised says that a server without protocol version 2 sends only what its refs are at.
var errUnadvertised = errs.New(errs.Invalid, "the commit is in no branch or tag of the repository")

// source is a repository with the credentials that open it.
type source struct {
	url         *remote.URL
	credentials remote.Credentials
	ownSSH      bool  // ssh uses the keys and known hosts of this machine's user instead
	noOwnLogins error // see Request
}

// program is the git program with the credentials for one repository.
type program struct {
	env    []string
	output io.Writer
	dir    string // temporary, for SSH; "" if there is none
	agent  net.Listener
	conns  sync.WaitGroup
}

func newProgram(from source, output io.Writer) (*program, error) {
	if from.ownSSH && from.noOwnLogins != nil {
		return nil, from.noOwnLogins
	}
	p := &program{output: output}
	settings := [][2]string{
		{"advice.detachedHead", "false"},
		{"core.hooksPath", os.DevNull},
		{"credential.helper", ""},
		{"gc.autoDetach", "false"},
		{"gc.pruneExpire", "now"},
		{"protocol.version", "2"},
	}
	if hasLFS() {
		// The filter gets just the files that are checked out, whatever .lfsconfig would leave as pointers.
		settings = append(settings, [][2]string{
			{"filter.lfs.process", "git-lfs filter-process"},
			{"filter.lfs.required", "true"},
			{"lfs.ssh.automultiplex", "false"},
			{"lfs.fetchinclude", ""},
			{"lfs.fetchexclude", ""},
			{"lfs.skipdownloaderrors", "false"},
		}...)
	}
	p.env = append(environ(), "GIT_TERMINAL_PROMPT=0", "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL="+os.DevNull,
		"GIT_ALLOW_PROTOCOL=https:http:ssh", "LC_ALL=C")
	if c := from.credentials; c.Username+c.Password != "" {
		settings = append(settings, [2]string{"credential." + from.url.Origin() + ".helper", passwordHelper})
		p.env = append(p.env, "WAYPOINT_GIT_USERNAME="+cmp.Or(c.Username, "git"), "WAYPOINT_GIT_PASSWORD="+c.Password)
	}
	for i, setting := range settings {
		n := strconv.Itoa(i)
		p.env = append(p.env, "GIT_CONFIG_KEY_"+n+"="+setting[0], "GIT_CONFIG_VALUE_"+n+"="+setting[1])
	}
	p.env = append(p.env, "GIT_CONFIG_COUNT="+strconv.Itoa(len(settings)))
	if from.noOwnLogins != nil {
		// A repository can name any server for Git LFS, also one with SSH. An agent replaces the command again.
		p.env = append(p.env, "HOME=/nonexistent", "NETRC="+os.DevNull, "GIT_SSH_COMMAND=false")
	}
	if from.url.Scheme != "ssh" {
		return p, nil
	}
	if from.ownSSH {
		p.env = append(p.env, "GIT_SSH_COMMAND=ssh -oBatchMode=yes -oConnectTimeout=20")
		return p, nil
	}
	if err := p.startAgent(from.url, from.credentials); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func hasLFS() bool {
	_, err := exec.LookPath("git-lfs")
	return err == nil
}

// environ returns this process's environment without the variables of Waypoint and SSH, and without the settings of
// Git, which may be meant for another repository.
func environ() []string {
	var env []string
	for _, entry := range os.Environ() {
		isGit := strings.HasPrefix(entry, "GIT_") && !strings.HasPrefix(entry, "GIT_SSL_")
		if !isGit && !strings.HasPrefix(entry, "WAYPOINT_") && !strings.HasPrefix(entry, "SSH_") {
			env = append(env, entry)
		}
	}
	return env
}

// startAgent gives the key to ssh by way of a socket, so that it is in no file.
func (p *program) startAgent(url *remote.URL, credentials remote.Credentials) (err error) {
	key, err := ssh.ParseRawPrivateKey([]byte(credentials.Key))
	if err != nil {
		return errs.New(errs.Unauthenticated, "the repository has no usable SSH key")
	}
	keyring := agent.NewKeyring()
	if err := keyring.Add(agent.AddedKey{PrivateKey: key}); err != nil {
		return errs.New(errs.Invalid, "use the SSH key of the repository: %w", err)
	}
	if p.dir, err = os.MkdirTemp("", "waypoint-ssh-"); err != nil {
		return errs.New(errs.Internal, "start an SSH agent: %w", err)
	}
	hosts := filepath.Join(p.dir, "hosts")
	if err := os.WriteFile(hosts, []byte(knownHosts(url, credentials.HostKeys)), 0o600); err != nil {
		return errs.New(errs.Internal, "start an SSH agent: %w", err)
	}
	socket := filepath.Join(p.dir, "agent")
	if p.agent, err = net.Listen("unix", socket); err != nil {
		return errs.New(errs.Internal, "start an SSH agent: %w", err)
	}
	p.conns.Go(func() { p.serveAgent(keyring) })
	command := []string{"ssh", "-F", "none", "-oBatchMode=yes", "-oStrictHostKeyChecking=yes", "-oIdentityFile=none",
		"-oGlobalKnownHostsFile=none", "-oUserKnownHostsFile=" + strconv.Quote(hosts)}
	for i, word := range command {
		command[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	p.env = append(p.env, "SSH_AUTH_SOCK="+socket, "GIT_SSH_VARIANT=ssh", "GIT_SSH_COMMAND="+strings.Join(command, " "))
	return nil
}

func (p *program) serveAgent(keyring agent.Agent) {
	for {
		conn, err := p.agent.Accept()
		if err != nil {
			return
		}
		p.conns.Go(func() {
			defer conn.Close()
			_ = agent.ServeAgent(keyring, conn) // until ssh disconnects
		})
	}
}

// knownHosts returns the keys in the form that ssh reads.
func knownHosts(url *remote.URL, keys []string) string {
	host, port := url.Address()
	if port != "22" {
		host = "[" + host + "]:" + port
	}
	var b strings.Builder
	for _, key := range keys {
		b.WriteString(host + " " + strings.TrimSpace(key) + "\n")
	}
	return b.String()
}

func (p *program) close() {
	if p.agent != nil {
		p.agent.Close()
		p.conns.Wait()
	}
	if p.dir != "" {
		_ = os.RemoveAll(p.dir) // it has no secret
	}
}

// run runs git in a directory. The error has the last line that git has written to stderr.
func (p *program) run(ctx context.Context, dir string, stdout io.Writer, args ...string) error {
	var messages bytes.Buffer
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	cmd.Env = p.env
	cmd.Stdout = stdout
	cmd.Stderr = &limited{&messages}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = killDelay
	err := cmd.Run()
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return errs.New(errs.Canceled, "git %s: stopped: %w", args[0], context.Cause(ctx))
	case errors.Is(err, exec.ErrNotFound):
		return errs.New(errs.Invalid, "this runner has no git program: install it")
	}
	text := strings.TrimSpace(messages.String())
	if strings.Contains(text, "Server does not allow request for unadvertised object") {
		return errUnadvertised
	}
	if p.output != nil && text != "" {
		_, _ = io.WriteString(p.output, text+"\n")
	}
	last := text[strings.LastIndexByte(text, '\n')+1:]
	if file, ok := strings.CutSuffix(strings.TrimPrefix(last, "fatal: "), ": smudge filter lfs failed"); ok {
		return errs.New(errs.Invalid,
			"cannot get %q from Git LFS: check that it was pushed, and that the project's credentials may read it",
			file)
	}
	return errs.New(errs.Invalid, "git %s: %s", args[0], cmp.Or(last, err.Error()))
}

// read is run for commands whose output is needed.
func (p *program) read(ctx context.Context, dir string, args ...string) (string, error) {
	var out strings.Builder
	err := p.run(ctx, dir, &out, args...)
	return out.String(), err
}

// limited keeps the first maxShown bytes that are written to it, and drops the rest.
type limited struct{ to *bytes.Buffer }

// Write implements io.Writer.
func (l *limited) Write(p []byte) (int, error) {
	l.to.Write(p[:min(len(p), max(0, maxShown-l.to.Len()))])
	return len(p), nil
}
