//go:build pprof

package main

import (
	"fmt"
	"os"
	"os/signal"
	"runtime/pprof"
	"syscall"
)

// profiled runs main with CPU profiling on request: SIGUSR1 starts a profile,
// SIGUSR2 stops it and writes cpu-PID.pprof to the working directory. Only builds
// with the tag "pprof" have this.
func profiled(main func() int) int {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGUSR2)
	go func() {
		var f *os.File
		for s := range signals {
			var err error
			name := fmt.Sprintf("cpu-%d.pprof", os.Getpid())
			switch {
			case s == syscall.SIGUSR1 && f == nil:
				f, err = os.Create(name + ".part")
				if err == nil {
					err = pprof.StartCPUProfile(f)
				}
			case s == syscall.SIGUSR2 && f != nil:
				pprof.StopCPUProfile()
				err = f.Close()
				f = nil
				if err == nil {
					err = os.Rename(name+".part", name)
				}
			}
			if err != nil {
				fmt.Fprintln(os.Stderr, "profile:", err)
			}
		}
	}()
	return main()
}
