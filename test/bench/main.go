// Command bench measures the product and prints one table: our figure, the
// peer's where there is one, and the bar that ours must hold. It runs real
// nodes on loopback with their defaults, and sends load to loopback only.
//
// Usage, from the repository's root, after "make build":
//
//	go run ./test/bench [-v] [-against=FOLDER] [NAME...]
//
// Without names it runs every benchmark but "overload", "release", "visitor", "update" and "data", which take long, and "docker".
// The benchmarks "url", "update", "data" and "docker" start engines in namespaces of their own, so they need root.
// It exits with 1 when a bar was missed.
// With -v it also prints rows that explain others: where the CPU went, and how
// long calls took.
// With -against, "write", "read", "failover", "idle", "attach", "url" and "entrypoint"
// compare with another build of the product instead of their peers.
//
// Figures of a shared machine drift: each is the median of its rounds, with the
// lowest and the highest beside it.
//
// # What has been tried
//
//   - Profile-guided optimization saves a tenth of the CPU time of reads, and nothing on writes and large pages.
//   - Larger batches, TLS records and buffers gain at most 7% for URLs. splice is not used, because a container that
//     has handed a connection over could make it block.
//   - Larger groups of snapshots gain nothing for many busy volumes, which are limited by CPU time. The kernel's
//     snapshots take a quarter of it, and sending and receiving about an eighth each.
//   - PostgreSQL ends a WAL segment in 4 ms, but the next commit waits 0.1 to 0.2 s while the unused rest passes
//     wireguard-go. Segments cannot be smaller than 1 MiB, and a longer queue of the tunnel gains little.
//   - A hold is mostly waiting, because the changed apps must run for 10 s.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/machines"
)

// rounds is the number of samples of most rows.
const rounds = 3

// visitorCommand makes this binary a client or the app of the benchmark "visitor".
const visitorCommand = "visit"

// measurement measures something on a running cluster of three nodes, or beside it.
type measurement func(context.Context, *harness.Cluster) ([]row, error)

// benchmark is a measurement that can be chosen.
type benchmark struct {
	name string
	run  measurement
	long bool // runs only by its name
}

// options are what the caller chose.
type options struct {
	verbose bool
	bin     string // folder of the binaries
	against string // folder of another build's binaries, the peer instead of the usual one
}

func (o options) benchmarks() []benchmark {
	return []benchmark{
		{name: "idle", run: o.measureIdle},
		{name: "up", run: measureUp},
		{name: "attach", run: o.inTurns(rounds, measureAttach)},
		{name: "fanout", run: measureFanout},
		{name: "jobs", run: measureJobs},
		{name: "recover", run: measureRecover},
		{name: "write", run: o.measureWrites},
		{name: "read", run: o.measureReads},
		{name: "failover", run: o.measureFailover},
		{name: "entrypoint", run: o.inTurns(1, measureEntrypoint)},
		{name: "logs", run: measureLogs},
		{name: urlName, run: o.inTurns(rounds, measureURL)},
		{name: "burst", run: measureBurst},
		{name: "overload", run: measureOverload, long: true},
		{name: "partial", run: measurePartial, long: true},
		{name: "release", run: measureRelease, long: true},
		{name: sleepName, run: measureSleep, long: true},
		{name: "visitor", run: measureVisitor, long: true},
		{name: dockerName, run: measureDocker, long: true},
		{name: updateName, run: measureUpdate, long: true},
		{name: dataName, run: o.measureData, long: true},
	}
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == appCommand {
		os.Exit(app(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == loadCommand {
		os.Exit(generate(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == webCommand {
		os.Exit(serveWeb(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == workersCommand {
		os.Exit(serveWithWorkers())
	}
	if len(os.Args) > 3 && os.Args[1] == proxyCommand {
		os.Exit(serveProxy(os.Args[2], os.Args[3]))
	}
	var o options
	flag.BoolVar(&o.verbose, "v", false, "print also the rows that explain others")
	flag.StringVar(&o.bin, "bin", "bin", "the `folder` of the binaries")
	flag.StringVar(&o.against, "against", "", "a `folder` with the binaries of another build, to compare with instead of the peers")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	work := func() error { return o.run(ctx, flag.Args()) }
	if len(os.Args) > 1 && os.Args[1] == fillCommand {
		work = func() error { return fill(os.Args[2:]) }
	}
	if len(os.Args) > 3 && os.Args[1] == tlsCommand {
		work = func() error { return serveTLS(os.Args[2], os.Args[3]) }
	}
	if len(os.Args) > 1 && os.Args[1] == visitorCommand {
		work = func() error { return visitorProgram(os.Args[2:]) }
	}
	run := func() int {
		if err := work(); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
			return 1
		}
		return 0
	}
	if slices.Contains(flag.Args(), dataName) {
		os.Exit(machines.Main(run))
	}
	needsEngine := func(name string) bool {
		return slices.Contains([]string{urlName, dockerName, sleepName, updateName}, name)
	}
	if flag.NArg() == 0 || slices.ContainsFunc(flag.Args(), needsEngine) {
		os.Exit(dockerd.Main(run))
	}
	os.Exit(run())
}

// run runs the named benchmarks, all of them without names, and prints what
// they found.
func (o options) run(ctx context.Context, names []string) (err error) {
	chosen, err := o.choose(names)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "waypoint-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c, err := startCluster(ctx, o.bin, dir, "shared")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, harness.Stop(c)) }()
	var rows []row
	for _, b := range chosen {
		fmt.Fprintf(os.Stderr, "measuring %s ...\n", b.name)
		found, err := b.run(ctx, c)
		rows = append(rows, found...)
		if err != nil {
			_, _ = printTable(os.Stdout, rows)
			return fmt.Errorf("%s: %w", b.name, err)
		}
	}
	missed, err := printTable(os.Stdout, rows)
	if err == nil && missed > 0 {
		err = fmt.Errorf("%d bars were missed", missed)
	}
	return err
}

// choose returns the benchmarks of these names.
func (o options) choose(names []string) ([]benchmark, error) {
	all := o.benchmarks()
	if len(names) == 0 {
		return slices.DeleteFunc(all, func(b benchmark) bool { return b.long }), nil
	}
	engines := slices.DeleteFunc([]string{dataName, dockerName, urlName, sleepName}, func(name string) bool {
		return !slices.Contains(names, name)
	})
	if len(engines) > 1 {
		return nil, fmt.Errorf("%s and %s need different engines: run one after the other", engines[0], engines[1])
	}
	var chosen []benchmark
	for _, name := range names {
		i := slices.IndexFunc(all, func(b benchmark) bool { return b.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no benchmark %q", name)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}
