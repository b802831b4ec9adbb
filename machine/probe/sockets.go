package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// dialTimeout is how long an address may take to answer. It allows for two lost attempts to connect.
	dialTimeout = 4 * time.Second
	// resendAfter is the time between datagrams that are not answered.
	resendAfter = 250 * time.Millisecond
	// question is the content of a datagram. It is as long as an answer may be, so the probe amplifies nothing.
	question = "is this the probe of waypoint machine init? please send your greeting."
)

// listeners are the ports at which a probe answers.
type listeners struct {
	open    []io.Closer
	serving sync.WaitGroup
}

func (l *listeners) close() {
	for _, port := range l.open {
		_ = port.Close() // Nothing is buffered.
	}
	l.open = nil
	l.serving.Wait()
}

// replace listens on the endpoints, and returns for each what holds its port.
func (l *listeners) replace(endpoints []Endpoint, greeting string) []string {
	l.close()
	holders := make([]string, len(endpoints))
	for i, e := range endpoints {
		port, err := l.listen(e, greeting)
		switch {
		case errors.Is(err, syscall.EADDRINUSE):
			holders[i] = cmp.Or(holder(e), "another program")
		case err != nil:
			holders[i] = fmt.Sprintf("the system (%v)", err)
		case e.Release:
			_ = port.Close()
		default:
			l.open = append(l.open, port)
		}
	}
	return holders
}

func (l *listeners) listen(e Endpoint, greeting string) (io.Closer, error) {
	if e.Network == "udp" {
		port, err := net.ListenPacket("udp", e.Addr)
		if err == nil {
			l.serving.Go(func() { answerDatagrams(port, greeting) })
		}
		return port, err
	}
	port, err := net.Listen("tcp", e.Addr)
	if err == nil {
		l.serving.Go(func() { answerConnections(port, greeting) })
	}
	return port, err
}

func answerDatagrams(port net.PacketConn, greeting string) {
	buffer := make([]byte, len(question))
	for {
		n, from, err := port.ReadFrom(buffer)
		if err != nil {
			return
		}
		if string(buffer[:n]) == question {
			_, _ = port.WriteTo([]byte(greeting), from) // The other side asks again.
		}
	}
}

func answerConnections(port net.Listener, greeting string) {
	for {
		conn, err := port.Accept()
		if err != nil {
			return
		}
		_, _ = io.WriteString(conn, greeting) // The other side reports a failure.
		_ = conn.Close()
	}
}

// holder returns the names of the programs that listen on the port of an endpoint, as far as /proc shows them.
func holder(e Endpoint) string {
	_, port, _ := net.SplitHostPort(e.Addr)
	number, _ := strconv.Atoi(port)
	var sockets []string
	for _, table := range []string{e.Network, e.Network + "6"} {
		text, _ := os.ReadFile("/proc/net/" + table)
		for line := range strings.Lines(string(text)) {
			columns := strings.Fields(line) // The second is the local address in hex, and the tenth is the inode.
			if len(columns) >= 10 && strings.HasSuffix(columns[1], fmt.Sprintf(":%04X", number)) {
				sockets = append(sockets, "socket:["+columns[9]+"]")
			}
		}
	}
	var names []string
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, descriptor := range descriptors {
		target, _ := os.Readlink(descriptor)
		if slices.Contains(sockets, target) {
			name, _ := os.ReadFile(filepath.Join(descriptor, "../../comm"))
			names = append(names, strings.TrimSpace(string(name)))
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " and ")
}

// dialAll dials the endpoints at the same time, and returns for each why it has not answered.
func dialAll(ctx context.Context, endpoints []Endpoint) []string {
	failures := make([]string, len(endpoints))
	var dialing sync.WaitGroup
	for i, e := range endpoints {
		dialing.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			failures[i] = describeFailure(dial(ctx, e))
		})
	}
	dialing.Wait()
	return failures
}

func dial(ctx context.Context, e Endpoint) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, e.Network, e.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if e.Greeting == "" {
		return nil
	}
	answer := make([]byte, len(e.Greeting))
	received := 0
	for {
		if e.Network == "udp" {
			_, _ = io.WriteString(conn, question) // The read fails too.
			received = 0
		}
		_ = conn.SetReadDeadline(time.Now().Add(resendAfter))
		n, err := io.ReadFull(conn, answer[received:])
		received += n
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded) && ctx.Err() == nil:
			continue
		case err == nil && string(answer) != e.Greeting:
			return errors.New("another machine answers")
		}
		return err
	}
}

func describeFailure(err error) string {
	var errno syscall.Errno
	var netErr net.Error
	switch {
	case err == nil:
		return ""
	case errors.As(err, new(*net.DNSError)):
		return "the name is not found"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.As(err, &netErr) && netErr.Timeout():
		return "no answer"
	}
	return err.Error()
}
