// Command waypoint-entrypoint runs an application and keeps it connected to
// a Waypoint cluster. See package entrypoint.
package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"waypoint/entrypoint"
	"waypoint/internal/environ"
	"waypoint/version"
)

const (
	memoryLimit = 32 << 20 // bytes; a soft limit that makes the collector work harder
	gcPercent   = 50       // GOGC; the usual 100 leaves half a MiB more resident after exec sessions
	maxProcs    = 2        // threads that run Go code at a time

	// tuneAfter delays the settings of the collector, so that the command starts first. With gcPercent in effect,
	// the first collection would happen while the entrypoint attaches to a node.
	tuneAfter = 50 * time.Millisecond
)

func main() {
	cfg := entrypoint.DefaultConfig()
	// Set here, not in the environment, which the command inherits.
	runtime.MemProfileRate = 0 // nobody reads the profile
	time.AfterFunc(tuneAfter, func() {
		debug.SetMemoryLimit(memoryLimit)
		debug.SetGCPercent(gcPercent)
	})
	runtime.GOMAXPROCS(min(maxProcs, runtime.NumCPU()))

	if len(os.Args) == 2 {
		switch os.Args[1] {
		case "--help", "-h":
			fmt.Print(entrypoint.Help())
			return
		case "--version":
			fmt.Printf("waypoint-entrypoint %s (%s)\n", version.Release, version.Commit)
			return
		}
	}
	isHelper, err := entrypoint.RunHelper(context.Background(), os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "waypoint-entrypoint:", err)
		os.Exit(1)
	}
	if isHelper {
		return
	}
	cfg, err = cfg.FromEnviron(os.Args[1:], os.Environ())
	if err != nil {
		fmt.Fprintln(os.Stderr, "waypoint-entrypoint:", err)
		os.Exit(2)
	}
	cfg.RaiseOOMScore(os.Environ())
	cfg.RaiseFileLimit(os.Environ())
	cfg.Token = strings.Clone(cfg.Token) // the original is overwritten next
	environ.Hide(entrypoint.EnvToken)
	os.Exit(entrypoint.Run(context.Background(), cfg))
}
