//go:build faults

package e2e

import (
	"bytes"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/task"
	"waypoint/test/must"
)

var (
	copyMiB       = flag.Int64("copy-mib", 1024, "size of the large file in TestSpeedOfVolumeCp")
	copyFiles     = flag.Int("copy-files", 100_000, "number of its small files, which have 4 KiB on average")
	copyMbits     = flag.Int("copy-mbits", 500, "speed of its link in Mbit/s; 0 for no limit")
	copyRoundTrip = flag.Duration("copy-round-trip", 30*time.Millisecond, "round-trip time of its link")
)

// slowLink is the way from a laptop to a server.
type slowLink struct {
	roundTrip time.Duration
	mbits     int
	cutAfter  int // a connection ends when it has carried so many bytes; 0 for never
}

// listenUntilEnd serves connections on loopback until the test ends.
func listenUntilEnd(t *testing.T, serve func(*net.TCPConn)) (addr string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	var serving sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer conn.Close()
				serve(conn.(*net.TCPConn))
			})
		}
	})
	return listener.Addr().String()
}

// to returns an address whose connections lead to a server.
func (l slowLink) to(t *testing.T, server string) string {
	return listenUntilEnd(t, func(near *net.TCPConn) {
		far, err := net.Dial("tcp", server)
		if err != nil {
			return
		}
		var back sync.WaitGroup
		back.Go(func() { l.carry(t, far, near) })
		l.carry(t, near, far)
		back.Wait()
	})
}

func (l slowLink) carry(t *testing.T, from, to net.Conn) {
	type packet struct {
		data    []byte
		arrival time.Time
	}
	packets := make(chan packet, 256)
	var reading sync.WaitGroup
	reading.Go(func() {
		defer close(packets)
		buffer := make([]byte, 128<<10)
		var sent time.Time
		for total := 0; l.cutAfter == 0 || total < l.cutAfter; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			total += n
			if time.Now().After(sent) {
				sent = time.Now()
			}
			if l.mbits > 0 {
				sent = sent.Add(time.Duration(8*n) * time.Microsecond / time.Duration(l.mbits))
			}
			packets <- packet{bytes.Clone(buffer[:n]), sent.Add(l.roundTrip / 2)}
		}
	})
	for p := range packets {
		_ = task.Sleep(t.Context(), time.Until(p.arrival))
		_, _ = to.Write(p.data) // After a failure, the other direction closes both ends.
	}
	reading.Wait()
	to.Close()
}

// startRsync serves a directory as the module "files". Without ssh, rsync is as fast as it can be.
func startRsync(t *testing.T, dir string) (addr string) {
	config := filepath.Join(t.TempDir(), "rsyncd.conf")
	const text = "log file = /dev/null\nreverse lookup = no\n[files]\npath = %s\nread only = no\nuid = 0\ngid = 0\n"
	must.NoError(t, os.WriteFile(config, fmt.Appendf(nil, text, dir), 0o600))
	return listenUntilEnd(t, func(conn *net.TCPConn) {
		socket, err := conn.File()
		if err != nil {
			return
		}
		defer socket.Close()
		daemon := exec.CommandContext(t.Context(), "rsync", "--daemon", "--config="+config)
		daemon.Stdin = socket
		_ = daemon.Run() // The client reports failures.
	})
}

// peakMiB returns the most memory that a process has had, or 0 if it has ended.
func peakMiB(pid int) (mib int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, _ = fmt.Sscan(rest, &mib)
	return mib >> 10
}

// timeCopy returns how long a command takes until its files are on the disk, and its peak of memory.
func timeCopy(t *testing.T, cmd *exec.Cmd) (took time.Duration, mib int) {
	syscall.Sync()
	begun := time.Now()
	cmd.Stderr = t.Output()
	must.NoError(t, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case <-time.After(50 * time.Millisecond):
			mib = max(mib, peakMiB(cmd.Process.Pid))
		case err := <-ended:
			must.NoError(t, err)
			syscall.Sync()
			return time.Since(begun).Round(10 * time.Millisecond), mib
		}
	}
}

// TestSpeedOfVolumeCp compares whole commands with rsync, over the same link.
func TestSpeedOfVolumeCp(t *testing.T) {
	const memoryLimit = 250 // MiB of each process
	u := newVolumeUser(t)
	runner := runAgentUntilEnd(t, u.cluster)
	u.sees(true, "", "up", "-remote")
	u.sees(true, "", "volume", "ls", "uploads")
	source, ours, theirs := t.TempDir(), t.TempDir(), t.TempDir()
	writeRandom(t, source+"/large/file", *copyMiB<<20)
	for i := range *copyFiles {
		writeRandom(t, fmt.Sprintf("%s/small/%d/%d.jpg", source, i/500, i), int64(i*997%8192))
	}
	link := slowLink{roundTrip: *copyRoundTrip, mbits: *copyMbits}
	addr := "-addr=" + link.to(t, u.cluster.Nodes[0].Addr)
	module := "rsync://" + link.to(t, startRsync(t, t.TempDir())) + "/files/"
	for _, name := range []string{"large", "small"} {
		for _, c := range []struct{ direction, from, to, rsyncFrom, rsyncTo string }{
			{"upload", source + "/", "uploads:/", source + "/", module},
			{"download", "uploads:/", ours, module, theirs},
		} {
			base, _ := timeCopy(t, exec.CommandContext(t.Context(), "rsync", "-aH", "--numeric-ids", c.rsyncFrom+name, c.rsyncTo))
			took, mib := timeCopy(t, u.cluster.Command(t.Context(), "volume", "cp", addr, c.from+name, c.to))
			peaks := []int{mib, peakMiB(u.cluster.Nodes[0].Pid()), peakMiB(runner)}
			t.Logf("%s, %s: %s, rsync %s, %d%% of its speed; MiB of command, server and runner: %v",
				name, c.direction, took, base, 100*base/took, peaks)
			if took > 2*base || slices.Max(peaks) > memoryLimit {
				t.Errorf("want half of rsync's speed, in at most %d MiB", memoryLimit)
			}
		}
	}
	u.local(source, "diff -rq . "+ours)
}
