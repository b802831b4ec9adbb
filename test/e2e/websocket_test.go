package e2e

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// Opcodes of RFC 6455, section 5.2, and the bit of a message's last frame.
const (
	moreText, text, binaryData, closing, ping, pong = 0x0, 0x1, 0x2, 0x8, 0x9, 0xa
	fin                                             = 0x80
)

// frame returns a client's frame. Its mask is zero, so that the payload can be read.
func frame(first byte, payload string) string {
	const masked = 0x80
	head := []byte{first}
	switch n := len(payload); {
	case n < 126:
		head = append(head, masked|byte(n))
	case n < 1<<16:
		head = binary.BigEndian.AppendUint16(append(head, masked|126), uint16(n))
	default:
		head = binary.BigEndian.AppendUint64(append(head, masked|127), uint64(n))
	}
	return string(head) + "\x00\x00\x00\x00" + payload
}

// webSocketCases are what clients send, after the groups of the Autobahn test suite.
func webSocketCases() map[string]string {
	end := frame(fin|closing, "\x03\xe8")
	euro := "\xe2\x82\xac"
	many := strings.Repeat(frame(fin|text, "small")+frame(fin|binaryData, ""), 300)
	cases := map[string]string{
		"many small messages":          many + end,
		"a message of 2 MiB":           frame(fin|binaryData, strings.Repeat("\x00\xff01", 512<<10)) + end,
		"ping and pong":                frame(fin|ping, "") + frame(fin|ping, strings.Repeat("p", 125)) + frame(fin|pong, "not asked for") + end,
		"a fragmented message":         frame(text, "one ") + frame(moreText, "") + frame(fin|moreText, "two") + end,
		"a ping between fragments":     frame(text, "one ") + frame(fin|ping, "?") + frame(fin|moreText, "two") + end,
		"a message in 300 fragments":   frame(binaryData, "") + strings.Repeat(frame(moreText, strings.Repeat("f", 1<<10)), 300) + frame(fin|moreText, "") + end,
		"a character in two fragments": frame(text, euro[:1]) + frame(fin|moreText, euro[1:]) + end,
		// The app closes the connection after these headers. A payload that it has not read
		// would reset it, and the client might lose the answer.
		"a reserved bit":              frame(fin|text|0x40, ""),
		"a reserved opcode":           frame(fin|0x5, ""),
		"a ping that is too long":     strings.TrimRight(frame(fin|ping, strings.Repeat("p", 126)), "p"),
		"a continuation of nothing":   frame(fin|moreText, ""),
		"closed without a code":       frame(fin|closing, ""),
		"closed with half a code":     frame(fin|closing, "\x03"),
		"closed by the app":           frame(fin|text, "close"),
		"half closed after a message": frame(fin|text, "the last one"),
	}
	for _, size := range []int{0, 125, 126, 127, 128, 65535, 65536} {
		cases[fmt.Sprintf("a text of %d bytes", size)] = frame(fin|text, strings.Repeat("*", size)) + end
	}
	for _, code := range []uint16{999, 1000, 1001, 1005, 1006, 1011, 3000, 4999, 5000} {
		cases[fmt.Sprintf("closed with code %d", code)] = frame(fin|closing, string(binary.BigEndian.AppendUint16(nil, code))+"because")
	}
	return cases
}

// compareWebSockets checks that the app's WebSocket sends the same bytes through a node as it
// does directly.
func compareWebSockets(t *testing.T, ctx context.Context, c *harness.Cluster, through *harness.Node) {
	app := fmt.Sprint("127.0.0.1:", instance(t, ctx, c).GetPort())
	for name, sent := range webSocketCases() {
		want := converse(t, app, sent, len(sent))
		if len(want) == 0 {
			t.Errorf("%s: the app says nothing", name)
		}
		for _, piece := range []int{len(sent), 997, 1} { // written at a time
			if len(sent)/piece > 400 {
				continue
			}
			if got := converse(t, through.URL, sent, piece); !bytes.Equal(got, want) {
				t.Errorf("%s, in pieces of %d bytes: got %d bytes %.200q, want %d bytes %.200q", name, piece, len(got), got, len(want), want)
			}
		}
	}
}

// converse opens a WebSocket, sends frames in pieces, ends its direction and returns
// everything that it gets.
func converse(t *testing.T, addr, frames string, piece int) []byte {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must.NoError(t, err)
	defer conn.Close()
	must.NoError(t, conn.SetDeadline(time.Now().Add(wait.Scaled(30*time.Second))))
	fmt.Fprint(conn, "GET /websocket HTTP/1.1\r\nHost: web.localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
	in := bufio.NewReader(conn)
	answer, err := http.ReadResponse(in, nil)
	if err != nil || answer.Header.Get("Sec-WebSocket-Accept") != "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" {
		t.Fatalf("%s has answered with %v, %v", addr, answer, err)
	}
	got := make(chan []byte)
	go func() {
		all, err := io.ReadAll(in)
		if err != nil {
			all = fmt.Appendf(all, " and then %v", err)
		}
		got <- all
	}()
	for at := 0; err == nil && at < len(frames); at += piece {
		_, err = io.WriteString(conn, frames[at:min(at+piece, len(frames))])
	}
	if err == nil {
		err = conn.(*net.TCPConn).CloseWrite()
	}
	all := <-got
	if err != nil {
		t.Errorf("send to %s: %v", addr, err)
	}
	return all
}
