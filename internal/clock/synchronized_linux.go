package clock

import (
	"os"

	"golang.org/x/sys/unix"
)

// Synchronized reports whether the kernel says that NTP has set the clock, as "timedatectl" shows it.
func Synchronized() bool {
	var status unix.Timex
	if _, err := unix.Adjtimex(&status); err != nil {
		// A sandbox may forbid the call, as the units before release 0.6 do. systemd-timesyncd also leaves this file.
		_, err = os.Stat("/run/systemd/timesync/synchronized")
		return err == nil
	}
	// This is systemd's test. The flag STA_UNSYNC may be set only to keep the kernel from writing to the hardware clock.
	const unsynchronizedError = 16_000_000 // microseconds
	return status.Maxerror < unsynchronizedError
}
