package witness

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"net"
	"net/netip"
	"time"
)

const (
	maxDatagram = 1024 // bytes
	sendTimeout = 50 * time.Millisecond
)

// socket carries heartbeats by UDP, since TCP would prolong a silence by backing off. They are signed, because apps and
// other databases share the network.
type socket struct {
	conn *net.UDPConn
	key  []byte
}

// send reports no error, because any heartbeat may be lost.
func (s socket) send(h heartbeat, addr string) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return
	}
	_ = s.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	_, _ = s.conn.WriteToUDPAddrPort(s.encode(h), to)
}

// receive waits for the next heartbeat that a member has signed.
func (s socket) receive() (heartbeat, netip.AddrPort, error) {
	datagram := make([]byte, maxDatagram)
	for {
		n, from, err := s.conn.ReadFromUDPAddrPort(datagram)
		if err != nil {
			return heartbeat{}, from, err
		}
		if h, ok := s.decode(datagram[:n]); ok {
			return h, from, nil
		}
	}
}

func (s socket) encode(h heartbeat) []byte {
	body, _ := json.Marshal(h) // it has only plain values
	return append(s.sign(body), body...)
}

func (s socket) decode(datagram []byte) (h heartbeat, ok bool) {
	if len(datagram) < sha256.Size {
		return h, false
	}
	signature, body := datagram[:sha256.Size], datagram[sha256.Size:]
	ok = hmac.Equal(signature, s.sign(body)) && json.Unmarshal(body, &h) == nil
	return h, ok
}

func (s socket) sign(body []byte) []byte {
	mac := hmac.New(sha256.New, s.key)
	mac.Write(body)
	return mac.Sum(nil)
}
