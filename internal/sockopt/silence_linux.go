package sockopt

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// LimitSilence makes a connection end when the other side has acknowledged neither data nor probes for as long as
// limit. A limit of 0 selects the kernel's own limit, which is many minutes. A side that reads nothing for so long
// counts as silent.
func LimitSilence(conn net.Conn, limit time.Duration) {
	set(conn, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
}
