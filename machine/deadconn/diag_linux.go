package deadconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"waypoint/machine/netns"
)

// waitingStates are the states of TCP in which an app can wait for the other end.
const waitingStates = 1<<netlink.TCP_SYN_SENT | 1<<netlink.TCP_ESTABLISHED | 1<<netlink.TCP_CLOSE_WAIT |
	1<<netlink.TCP_FIN_WAIT1 | 1<<netlink.TCP_FIN_WAIT2

// diagRequest is struct inet_diag_req_v2 of sock_diag(7).
type diagRequest struct {
	Family, Protocol, Extensions, _ uint8
	States                          uint32
	ID                              socketID
}

// diagMessage is struct inet_diag_msg of sock_diag(7).
type diagMessage struct {
	Family, State, _, _ uint8
	ID                  socketID
	_                   [4]uint32
	Inode               uint32
}

// tcpInfo is the beginning of struct tcp_info. The times are the milliseconds since an event.
type tcpInfo struct {
	_, _, Retransmits, Probes         uint8
	_                                 [12]uint32
	LastDataReceived, LastAckReceived uint32
}

// listSockets returns the TCP connections that processes have open in a namespace.
func listSockets(path string) ([]socket, error) {
	var sockets []socket
	// Sockets for IPv6 also carry connections over IPv4, as those of Java do.
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		request := diagRequest{Family: family, Extensions: 1 << (netlink.INET_DIAG_INFO - 1), States: waitingStates}
		messages, err := request.send(path, nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
		if err != nil {
			return nil, fmt.Errorf("list connections: %w", err)
		}
		for _, message := range messages {
			s, err := parseSocket(message)
			if err != nil {
				return nil, fmt.Errorf("read the list of connections: %w", err)
			}
			if s.inode != 0 {
				sockets = append(sockets, s)
			}
		}
	}
	return sockets, nil
}

// parseSocket parses a message of the kernel. It returns the zero socket for a connection that no process has open.
func parseSocket(data []byte) (socket, error) {
	var message diagMessage
	size, err := binary.Decode(data, binary.NativeEndian, &message)
	if err != nil || message.Inode == 0 {
		return socket{}, err
	}
	attributes, err := nl.ParseRouteAttrAsMap(data[size:])
	if err != nil {
		return socket{}, err
	}
	var info tcpInfo
	if _, err := binary.Decode(attributes[netlink.INET_DIAG_INFO].Value, binary.NativeEndian, &info); err != nil {
		return socket{}, err
	}
	address := func(raw [16]byte) netip.Addr {
		if message.Family == unix.AF_INET {
			return netip.AddrFrom4([4]byte(raw[:]))
		}
		return netip.AddrFrom16(raw).Unmap()
	}
	return socket{
		id:           message.ID,
		family:       message.Family,
		inode:        message.Inode,
		local:        address(message.ID.Local),
		remote:       address(message.ID.Remote),
		isConnecting: message.State == netlink.TCP_SYN_SENT,
		retries:      int(info.Retransmits) + int(info.Probes),
		silence:      time.Duration(min(info.LastDataReceived, info.LastAckReceived)) * time.Millisecond,
	}, nil
}

// destroy aborts a connection as "ss --kill" does. It fails if the kernel lacks CONFIG_INET_DIAG_DESTROY.
func destroy(path string, s socket) error {
	_, err := diagRequest{Family: s.family, ID: s.id}.send(path, nl.SOCK_DESTROY, unix.NLM_F_ACK)
	return err
}

// send sends the request about TCP in a namespace, and returns the kernel's messages.
func (d diagRequest) send(path string, kind, flags int) (messages [][]byte, err error) {
	d.Protocol = unix.IPPROTO_TCP
	data, err := binary.Append(nil, binary.NativeEndian, d)
	if err != nil {
		return nil, err
	}
	request := nl.NewNetlinkRequest(kind, flags)
	request.AddRawData(data)
	execute := func() (err error) {
		messages, err = request.Execute(unix.NETLINK_SOCK_DIAG, 0)
		if errors.Is(err, unix.ENOENT) && kind == nl.SOCK_DIAG_BY_FAMILY {
			return errors.New("the kernel lacks the module tcp_diag")
		}
		return err
	}
	err = netns.Do(path, execute)
	return messages, err
}
