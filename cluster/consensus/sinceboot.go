package consensus

import (
	"time"

	"golang.org/x/sys/unix"
)

// sinceBoot returns a monotonic time. Unlike the monotonic time of package time, it goes on while the
// machine is asleep. Otherwise the clocks would seem to have jumped afterwards.
func sinceBoot() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(bootClock, &now) // It fails only for clocks that the system does not have.
	return time.Duration(now.Nano())
}
