package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/proto"

	"waypoint/api/entrypointpb"
	"waypoint/api/versionpb"
	"waypoint/internal/ids"
	"waypoint/protocol"
	"waypoint/version"
)

// A simulated instance makes the calls that an entrypoint makes, on a TLS
// connection of its own: Version.Get, then Attach. It does so with the few frames
// of HTTP/2 that this takes, because a whole client would cost more than the
// servers that are measured, on the same processors.

const (
	grpcHead = 5
	window   = 8 << 20 // flow-control window: bytes that the node may send before an update

	streamVersion = 1
	streamAttach  = 3
)

// callers holds what all simulated instances send alike.
type callers struct {
	tls             *tls.Config
	version, attach []byte // headers of the two calls, in this order
}

func newCallers(ca, token string) *callers {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block) // the second call refers to the headers of the first
	headers := func(method string) []byte {
		block.Reset()
		for _, h := range [][2]string{
			{":method", "POST"}, {":scheme", "https"}, {":path", method}, {":authority", "waypoint"},
			{"content-type", "application/grpc"}, {"user-agent", "waypoint-bench"}, {"te", "trailers"},
			{protocol.HeaderRanges, protocol.EncodeRanges(protocol.Current())},
			{protocol.HeaderAuthorization, "Bearer " + token},
		} {
			_ = encoder.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]}) // a buffer takes everything
		}
		return bytes.Clone(block.Bytes())
	}
	return &callers{
		tls:     pinnedTLS(ca),
		version: headers(versionpb.Version_Get_FullMethodName),
		attach:  headers(entrypointpb.Entrypoint_Attach_FullMethodName),
	}
}

// pinnedTLS accepts servers whose chain contains the CA with this fingerprint.
func pinnedTLS(ca string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}, InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			for _, cert := range s.PeerCertificates {
				if fmt.Sprintf("sha256:%x", sha256.Sum256(cert.Raw)) == ca {
					return nil
				}
			}
			return errors.New("the server's chain lacks the cluster's CA")
		},
	}
}

// member is one simulated instance.
type member struct {
	conn     net.Conn
	frames   *http2.Framer // reads from conn, writes to out
	data     []byte        // of the attach stream, not yet a whole message
	answered bool          // the first call is over
	welcomed bool
	gotten   func(*entrypointpb.Down)

	mu  sync.Mutex // guards writing
	out bytes.Buffer
}

// join connects, makes the calls and returns after the welcome.
func (c *callers) join(ctx context.Context, addr string, gotten func(*entrypointpb.Down)) (*member, error) {
	hello, err := proto.Marshal(&entrypointpb.Up{Kind: &entrypointpb.Up_Hello{Hello: &entrypointpb.Hello{
		InstanceId: ids.New(), Generation: 1, Build: version.Build(), Host: "bench",
		Child: &entrypointpb.ChildState{Pid: 1, Starts: 1},
	}}})
	if err != nil {
		return nil, err
	}
	dialer := tls.Dialer{Config: c.tls}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })() // ends the wait for a node that does not answer
	m := &member{conn: conn, gotten: gotten}
	m.frames = http2.NewFramer(&m.out, conn)
	m.out.WriteString(http2.ClientPreface)
	err = errors.Join(m.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window}), m.frames.WriteWindowUpdate(0, window))
	if err == nil {
		err = m.call(streamVersion, c.version, nil, &m.answered)
	}
	if err == nil {
		err = m.call(streamAttach, c.attach, hello, &m.welcomed)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return m, nil
}

// call begins a call with its first message, and reads until done is set.
func (m *member) call(stream uint32, headers, first []byte, done *bool) error {
	err := m.send(func() error {
		return errors.Join(m.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: headers, EndHeaders: true}),
			m.frames.WriteData(stream, stream != streamAttach, message(first)))
	})
	for err == nil && !*done {
		err = m.read()
	}
	return err
}

// receive takes what the node sends until the connection ends.
func (m *member) receive() error {
	for {
		if err := m.read(); err != nil {
			return err
		}
	}
}

// ping sends the ping that an entrypoint sends every 10 s.
func (m *member) ping() error {
	up := []byte{4 << 3, 1} // Up.ping = true
	return m.send(func() error { return m.frames.WriteData(streamAttach, false, message(up)) })
}

// send sends the frames that write makes, in one piece.
func (m *member) send(write func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := write(); err != nil {
		return err
	}
	_, err := m.out.WriteTo(m.conn)
	return err
}

// read reads one frame, answers it if necessary, and passes messages of the
// attach stream on.
func (m *member) read() error {
	frame, err := m.frames.ReadFrame()
	if err != nil {
		return err
	}
	h := frame.Header()
	ends := h.Type == http2.FrameRSTStream || h.Type == http2.FrameHeaders && h.Flags.Has(http2.FlagHeadersEndStream)
	switch {
	case h.Type == http2.FrameSettings && !h.Flags.Has(http2.FlagSettingsAck):
		return m.send(m.frames.WriteSettingsAck)
	case h.Type == http2.FramePing && !h.Flags.Has(http2.FlagPingAck):
		return m.send(func() error { return m.frames.WritePing(true, frame.(*http2.PingFrame).Data) })
	case h.Type == http2.FrameData && h.StreamID == streamAttach:
		return m.messages(frame.(*http2.DataFrame).Data())
	case h.Type == http2.FrameGoAway, ends && h.StreamID == streamAttach:
		return errors.New("the node ended the stream")
	case ends:
		m.answered = true
	}
	return nil
}

// messages passes complete messages on.
func (m *member) messages(data []byte) error {
	m.data = append(m.data, data...)
	for len(m.data) >= grpcHead {
		end := grpcHead + int(binary.BigEndian.Uint32(m.data[1:]))
		if len(m.data) < end {
			return nil
		}
		var down entrypointpb.Down
		if err := proto.Unmarshal(m.data[grpcHead:end], &down); err != nil {
			return err
		}
		m.welcomed = m.welcomed || down.GetWelcome() != nil
		m.gotten(&down)
		m.data = m.data[end:]
	}
	if len(m.data) == 0 {
		m.data = nil
	}
	return nil
}

// message puts gRPC's head before an encoded message.
func message(encoded []byte) []byte {
	head := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(encoded)))
	return append(head, encoded...)
}
