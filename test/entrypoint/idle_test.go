package entrypoint

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

const (
	idleFor = 20 * time.Second
	settled = 3 * time.Second        // after which an attached entrypoint is idle
	burst   = 300 * time.Millisecond // calls with shorter pauses belong to one wakeup
	// In that time: a ping each 4 s, a keepalive check each 10 s, a call of Version.Get
	// each minute or so, the runtime's own timer each 2 minutes, and a reading of CPU and
	// memory each 15 s: 5 + 2 + 1 + 1 + 2.
	maxWakeups = 11
)

// tracedCall is a line of strace: time, what was called, and how it ended.
var tracedCall = regexp.MustCompile(`^(\d+) +(\d\d:\d\d:\d\d\.\d+) (.*)$`)

// usageFile matches a call on a file in which the kernel reports CPU and memory.
var usageFile = regexp.MustCompile(`[<"]/+(proc(/\w+/stat)?[>"]|sys/fs/cgroup/)`)

// An idle attached entrypoint has no timer below 4 s, accesses no file but those with its
// CPU and memory, and listens on no port.
func TestIdle(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	n := newNetwork(t, "")
	open(t, n.listen("127.0.0.1"+port), forward(d.s.addr, 0))
	// A child that has started before its configuration came would be restarted during the trace.
	env := d.env("127.0.0.1"+port, "WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG=1")
	p := start(t, launch{network: n, env: env}, "sleep", "600")
	d.instance()
	child := p.runs("sleep")
	path := filepath.Join(t.TempDir(), "trace")
	trace := exec.Command("strace", "-f", "-y", "-tt", "-qq", "-o", path, "-p", fmt.Sprint(p.pid()))
	must.NoError(t, trace.Start())
	over := time.After(settled + idleFor)
	notListening(t, p.pid())
	<-over
	must.NoError(t, trace.Process.Signal(syscall.SIGINT))
	_ = trace.Wait()
	if got := childrenOf(p.pid()); len(got) != 1 || got[0] != child {
		t.Errorf("the entrypoint has the children %v, want %d", got, child)
	}
	text, err := os.ReadFile(path)
	must.NoError(t, err)
	wakeups := checkTrace(t, string(text))
	t.Logf("%d wakeups in %s: %s", len(wakeups), idleFor, strings.Join(wakeups, ", "))
	if len(wakeups) > maxWakeups {
		t.Errorf("%d wakeups in %s, at most %d belong to timers of 4 s and more", len(wakeups), idleFor, maxWakeups)
	}
	p.signal(syscall.SIGTERM)
	if got := p.code(); got != 143 {
		t.Errorf("exit status %d", got)
	}
}

// checkTrace checks a trace and returns when, and by what, the process was woken.
func checkTrace(t *testing.T, text string) (wakeups []string) {
	t.Helper()
	var first, last time.Time
	known := true // what began this burst of calls
	for line := range strings.Lines(text) {
		parts := tracedCall.FindStringSubmatch(strings.TrimSpace(line))
		if parts == nil {
			continue
		}
		at, err := time.Parse("15:04:05.000000", parts[2])
		must.NoError(t, err)
		if first.IsZero() {
			first = at
		}
		if at.Sub(first) < settled {
			continue
		}
		call := parts[3]
		if touchesFile(call) && !usageFile.MatchString(call) {
			t.Errorf("a file is touched: %s", call)
		}
		if at.Sub(last) > burst {
			wakeups = append(wakeups, at.Sub(first).Round(10*time.Millisecond).String())
			known = false
		}
		last = at
		if by := wokenBy(call); !known && by != "" {
			wakeups[len(wakeups)-1] += " " + by
			known = true
		}
	}
	if first.IsZero() {
		t.Fatal("strace has traced nothing")
	}
	return wakeups
}

// wokenBy tells from the end of a call what woke the process, if it was that.
// The runtime's own watcher runs a few naps beside whatever happens.
func wokenBy(call string) string {
	switch {
	case !strings.Contains(call, "epoll_pwait"):
		return ""
	case strings.HasSuffix(call, ", 0, NULL, 0) = 0"), strings.HasSuffix(call, "<unfinished ...>"):
		return "" // a look
	case strings.HasSuffix(call, " = 0"):
		return "timer"
	}
	return "network"
}

// touchesFile reports whether a call is about a file that is neither a socket, a
// pipe nor one of the kernel's event descriptors.
func touchesFile(call string) bool {
	call = strings.TrimPrefix(call, "<... ")
	name, rest, _ := strings.Cut(call, "(")
	switch name {
	case "open", "openat", "openat2", "stat", "lstat", "newfstatat", "statx", "unlink", "unlinkat", "rename", "renameat2", "mkdir", "readlinkat", "creat":
		return true
	case "read", "write", "pread64", "pwrite64", "readv", "writev", "getdents64", "fsync", "fdatasync", "ftruncate":
		return strings.Contains(rest[:min(len(rest), 60)], "</")
	}
	return false
}

// notListening checks that no socket of a process waits for connections or
// packets.
func notListening(t *testing.T, pid int) {
	t.Helper()
	own := map[string]bool{}
	wait.For(t, testTimeout, "its sockets", func() bool {
		links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, link := range links {
			to, _ := os.Readlink(link)
			if inode, ok := strings.CutPrefix(to, "socket:["); ok {
				own[strings.TrimSuffix(inode, "]")] = true
			}
		}
		return len(own) > 0
	})
	const listening, inodeField = "0A", 9
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6", "raw", "raw6"} {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, table))
		must.NoError(t, err)
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if len(fields) <= inodeField || !own[fields[inodeField]] {
				continue
			}
			if fields[3] == listening || !strings.HasPrefix(table, "tcp") {
				t.Errorf("the entrypoint has a socket that waits for others: %s %s", table, line)
			}
			t.Logf("its socket: %s state %s", table, fields[3])
		}
	}
}
