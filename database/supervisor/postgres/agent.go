package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"

	"waypoint/database/supervisor"
)

// switchoverFile is locked by the member's script while it hands over the primary's role.
const switchoverFile = supervisor.ConfigDir + "/switchover"

// serveAgent answers the agent checks of the proxies. During a switchover they hold new connections back, which a
// PostgreSQL that shuts down would refuse.
func serveAgent(ctx context.Context, port int) error {
	listener, err := net.Listen("tcp", fmt.Sprint(":", port))
	if err != nil {
		return fmt.Errorf("listen for the proxies: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	for {
		conn, err := listener.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("answer the proxies: %w", err)
		}
		answer := "ready\n"
		if isLocked(switchoverFile) {
			answer = "drain\n"
		}
		_, _ = io.WriteString(conn, answer) // the proxy asks again
		_ = conn.Close()
	}
}

func isLocked(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	return errors.Is(syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}
