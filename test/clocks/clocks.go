// Package clocks lets years pass for the processes of a test, and gives hosts wrong clocks. Each process adds an offset
// from a file to the real time: Go programs by package shifted, and all others by a preloaded library.
//
// It must not change the clock of the kernel. So the times of files stay real.
package clocks

import (
	"embed"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"waypoint/test/must"
)

// Env names the file of offsets for a process that does not find it in the folder /.clock.
const Env = "SHIFTED_CLOCK"

//go:embed host
var hostFiles embed.FS

// Clocks are those of some hosts. Each host has a folder, whose script "install" prepares a machine.
type Clocks struct {
	dir string

	mu     sync.Mutex
	passed time.Duration
	ahead  map[string]time.Duration // by host
}

// New makes a folder in dir for each host. All clocks show the real time. It needs gcc.
func New(t testing.TB, dir string, hosts ...string) *Clocks {
	t.Helper()
	c := &Clocks{dir: dir, ahead: map[string]time.Duration{}}
	files, err := fs.Sub(hostFiles, "host")
	must.NoError(t, err)
	library := buildLibrary(t)
	for _, host := range hosts {
		c.ahead[host] = 0
		must.NoError(t, os.CopyFS(filepath.Join(dir, host), files))
		must.NoError(t, os.WriteFile(c.Library(host), library, 0o644))
	}
	c.write(t)
	return c
}

// Offsets returns the value of Env for a host.
func (c *Clocks) Offsets(host string) string { return filepath.Join(c.dir, host, "offsets") }

// Library returns the value of LD_PRELOAD for a host.
func (c *Clocks) Library(host string) string { return filepath.Join(c.dir, host, "preload.so") }

// Now returns the time that a right clock shows.
func (c *Clocks) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Round(0).Add(c.passed)
}

// Pass lets whole seconds pass at once, for all wall clocks, and for the timers of servers, runners and machine services.
// For these it is as if they had been suspended: leases run out, and periodic work is due once.
func (c *Clocks) Pass(t testing.TB, d time.Duration) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.passed += d.Truncate(time.Second)
	c.write(t)
}

// SetAhead makes the wall clocks of hosts wrong by a duration, which may be negative. Zero corrects them.
func (c *Clocks) SetAhead(t testing.TB, d time.Duration, hosts ...string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, host := range hosts {
		c.ahead[host] = d
	}
	c.write(t)
}

// write changes the files in place, because processes have mapped them.
func (c *Clocks) write(t testing.TB) {
	t.Helper()
	for host, ahead := range c.ahead {
		wall, monotonic := int64((c.passed+ahead)/time.Second), int64(c.passed/time.Second)
		file, err := os.OpenFile(c.Offsets(host), os.O_WRONLY|os.O_CREATE, 0o644)
		must.NoError(t, err)
		ofCommands, ofDaemons := [2]int64{wall, 0}, [2]int64{wall, monotonic}
		err = binary.Write(file, binary.NativeEndian, [2][2]int64{ofCommands, ofDaemons})
		must.NoError(t, errors.Join(err, file.Close()))
	}
}
