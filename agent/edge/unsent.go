package edge

import (
	"net"

	"waypoint/internal/sockopt"
)

// maxUnsent bounds what the kernel keeps of a transfer until the other side has room for it,
// in bytes. Without a bound the kernel keeps megabytes, and a Write waits until a third of them is
// gone. A client that plays music while it arrives would then seem to have stalled.
const maxUnsent = 128 << 10

// tuneConn applies maxUnsent to a connection, and makes it end soon after the other machine is lost.
func tuneConn(conn net.Conn) {
	sockopt.LimitUnsent(conn, maxUnsent)
	sockopt.Probe(conn)
}
