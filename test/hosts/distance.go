//go:build linux

package hosts

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/internal/task"
	"waypoint/test/must"
)

// MoveAway puts machines on a second bridge, a round trip away from all other hosts, until their next boot. It works
// once in a lab. The test's own process delays the frames, because many kernels lack netem.
func (l *Lab) MoveAway(roundTrip time.Duration, names ...string) {
	l.t.Helper()
	near, far := l.openTap("near-end"), l.openTap("far-end")
	var carrying sync.WaitGroup
	l.t.Cleanup(func() {
		must.NoError(l.t, errors.Join(near.Close(), far.Close()))
		carrying.Wait()
	})
	carrying.Go(func() { l.carry(near, far, roundTrip/2) })
	carrying.Go(func() { l.carry(far, near, roundTrip/2) })

	batch := "link add far up type bridge\nlink set near-end up master lan\nlink set far-end up master far\n"
	for _, name := range names {
		batch += "link set to-" + name + " master far\n"
	}
	ip := l.Laptop("ip", "-batch", "-")
	ip.Stdin = strings.NewReader(batch)
	_, err := Output(ip)
	must.NoError(l.t, err)
}

// openTap adds a device to the laptop's network, and returns the file that has its frames.
func (l *Lab) openTap(name string) (tap *os.File) {
	request, err := unix.NewIfreq(name)
	must.NoError(l.t, err)
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	must.NoError(l.t, l.inNetwork("laptop", func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
			return errors.Join(err, unix.Close(fd))
		}
		tap = os.NewFile(uintptr(fd), name)
		return nil
	}))
	return tap
}

// carry passes each frame on after a delay, until the first file is closed.
func (l *Lab) carry(from, to *os.File, delay time.Duration) {
	type frame struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan frame, 4096) // While it is full, the kernel drops frames, as a router would.
	go func() {
		defer close(inFlight)
		buffer := make([]byte, 1<<16)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			inFlight <- frame{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	}()
	for f := range inFlight {
		if wait := time.Until(f.due); wait > 0 {
			_ = task.Sleep(l.t.Context(), wait)
		}
		_, _ = to.Write(f.data) // A network may lose frames.
	}
}
