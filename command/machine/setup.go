package machine

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"path"
	"regexp"
	"strings"
	"sync"

	"github.com/posener/complete"

	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/machine/admin/programs"
	"waypoint/machine/admin/setup"
	"waypoint/version"
)

// maxDestinations is how many machines a cluster may have.
const maxDestinations = 100

// fromOptions holds -from.
type fromOptions struct{ paths []string }

// fromFlag adds -from.
func fromFlag(f *cli.Flags) *fromOptions {
	o := &fromOptions{}
	f.List(&o.paths, "from", complete.PredictFiles("*"),
		"`path` of the archive, Debian package or directory with Waypoint's programs; may be repeated; "+
			"default: the directory of this program, or else a download of its release")
	return o
}

func (o *fromOptions) open(env *cli.Env) (*programs.Source, error) {
	var paths []string
	for _, path := range o.paths {
		paths = append(paths, env.Path(path))
	}
	source, err := programs.Open(paths...)
	url := cmp.Or(env.Getenv("WAYPOINT_RELEASE_URL"), version.URL)
	if err != nil || len(paths) > 0 || url == "" {
		return source, err
	}
	announce := func(file string) { fmt.Fprintln(env.Stderr, "downloading", output.Escape(file)) }
	source.Fallback = &programs.Release{Name: version.Release, URL: url, Key: version.Key, Progress: announce}
	return source, nil
}

// newProgress returns a function that prints each step to standard error.
func newProgress(env *cli.Env) setup.Progress {
	var mu sync.Mutex
	style := env.Style(env.Stderr)
	return func(machine, text string) {
		mu.Lock()
		defer mu.Unlock()
		if machine != "" {
			fmt.Fprint(env.Stderr, style.Bold(output.Escape(machine)+":")+" ")
		}
		fmt.Fprintln(env.Stderr, output.Escape(text))
	}
}

// addOptions holds the flags of the commands that set up machines.
type addOptions struct {
	ssh         *SSHOptions
	from        *fromOptions
	addrs       map[string]string
	publicAddrs []string
	volumeDir   string
}

// addFlags adds the flags of the commands that set up machines.
func addFlags(f *cli.Flags) *addOptions {
	a := &addOptions{ssh: SSHFlags(f), from: fromFlag(f)}
	f.Map(&a.addrs, "advertise",
		"`name=address` at which the other machines reach a machine; may be repeated; default: one that works")
	f.List(&a.publicAddrs, "public-addr", complete.PredictAnything,
		"`[name=]address` at which visitors reach a machine; may be repeated; default: its public address")
	f.String(&a.volumeDir, "volume-dir", "", complete.PredictAnything,
		"`directory` on btrfs in which these machines store replicated volumes; default: a file in /var/lib")
	return a
}

// options returns the options that init and add have in common.
func (a *addOptions) options(env *cli.Env, destinations []string) (o setup.Options, err error) {
	switch {
	case len(destinations) == 0:
		return o, cli.Usagef("the machines are missing: name them as you do for ssh, such as root@203.0.113.11")
	case len(destinations) > maxDestinations:
		return o, cli.Usagef("a cluster has at most %d machines", maxDestinations)
	}
	o = setup.Options{Destinations: destinations, SSH: a.ssh.Config(env), Progress: newProgress(env)}
	if o.Addrs, err = parseAddrs("advertise", a.addrs); err != nil {
		return o, err
	}
	if o.PublicAddrs, err = parsePublicAddrs(a.publicAddrs, len(destinations)); err != nil {
		return o, err
	}
	if o.VolumeDir, err = parseVolumeDir(a.volumeDir); err != nil {
		return o, err
	}
	if o.Programs, err = a.from.open(env); err != nil {
		return o, err
	}
	o.Local, err = setup.OpenLocal(env.Getenv)
	return o, err
}

func parseVolumeDir(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	dir := path.Clean(text)
	if !regexp.MustCompile(`^/[\w./@+-]{1,200}$`).MatchString(dir) {
		return "", cli.Usagef("-volume-dir=%s: use an absolute path without spaces or special characters, "+
			"such as /srv/waypoint", text)
	}
	return dir, nil
}

func parseAddrs(flag string, texts map[string]string) (map[string]netip.Addr, error) {
	addrs := map[string]netip.Addr{}
	for name, text := range texts {
		addr, isUsable := parseAddr(text)
		if !isUsable {
			given := strings.TrimPrefix(name+"="+text, "=")
			return nil, cli.Usagef("-%s=%s: use an IP address that other machines can reach", flag, given)
		}
		addrs[name] = addr
	}
	return addrs, nil
}

func parseAddr(text string) (addr netip.Addr, isUsable bool) {
	addr, err := netip.ParseAddr(text)
	return addr.Unmap(), err == nil && addr.IsGlobalUnicast() && addr.Zone() == ""
}

// parsePublicAddrs parses the values of -public-addr. That for a single machine needs no name.
func parsePublicAddrs(values []string, machines int) (map[string]netip.Addr, error) {
	texts := map[string]string{}
	for _, value := range values {
		name, text, hasName := strings.Cut(value, "=")
		if !hasName {
			name, text = "", value
		}
		if name == "" && machines > 1 {
			return nil, cli.Usagef("-public-addr=%s: name the machine, as in -public-addr=NAME=ADDRESS", value)
		}
		texts[name] = text
	}
	return parseAddrs("public-addr", texts)
}

// applyFlags are the flags that say whether a plan is carried out.
type applyFlags struct {
	approval *cli.Approval
	planOnly bool
}

func newApplyFlags(f *cli.Flags) *applyFlags {
	a := &applyFlags{approval: cli.ApprovalFlag(f)}
	f.Bool(&a.planOnly, "plan", "only check the machines and show the plan")
	return a
}

// asks reports whether a user is there to answer questions about a plan that is to be carried out.
func (a *applyFlags) asks(env *cli.Env) bool {
	return env.Terminal.Is(env.Stdin) && !a.approval.Given && !a.planOnly
}

// apply shows the plan, asks, and carries it out. The result is nil with -plan.
func (a *applyFlags) apply(ctx context.Context, env *cli.Env, s *setup.Setup, asJSON bool) (*setup.Result, error) {
	switch {
	case a.planOnly && asJSON:
		return nil, output.Value(env.Stdout, s.Plan)
	case a.planOnly:
		showPlan(env.Stdout, s.Plan)
		return nil, nil
	}
	fmt.Fprintln(env.Stderr)
	showPlan(env.Stderr, s.Plan)
	fmt.Fprintln(env.Stderr)
	// No other plan stops or deletes anything, so a script need not approve it.
	needsAnswer := s.Plan.MovesSwarm || env.Terminal.Is(env.Stdin)
	approval := &cli.Approval{Given: a.approval.Given || !needsAnswer}
	if err := askUser(ctx, env, approval, "Carry out this plan?"); err != nil {
		return nil, err
	}
	if s.Plan.OffersPatching && !approval.Given {
		if err := offerPatching(ctx, env, s.Plan); err != nil {
			return nil, err
		}
	}
	return s.Apply(ctx)
}

// askUser returns an error unless the user agrees. An interrupt ends the wait for the answer.
func askUser(ctx context.Context, env *cli.Env, approval *cli.Approval, question string) error {
	answered := make(chan error, 1)
	go func() { answered <- approval.Confirm(env, question) }()
	select {
	case err := <-answered:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// readLine returns the user's next line with its newline, or "" at the end of the input. An interrupt ends the wait.
func readLine(ctx context.Context, env *cli.Env) (string, error) {
	answered := make(chan string, 1)
	go func() {
		// A buffer would take the answers to later questions too.
		line, _ := bufio.NewReader(oneByteReader{env.Stdin}).ReadString('\n')
		answered <- line
	}()
	select {
	case line := <-answered:
		return line, nil
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

type oneByteReader struct{ io.Reader }

func (r oneByteReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), 1)]) }
