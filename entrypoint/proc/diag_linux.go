package proc

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"strconv"
	"syscall"
)

// From sock_diag(7) and linux/inet_diag.h.
const (
	sockDiagByFamily = 20
	tcpListen        = 10
	diagRequestSize  = 56 // struct inet_diag_req_v2
	diagAnswerSize   = 72 // struct inet_diag_msg
)

// diagListeners asks the kernel for the listening sockets alone.
func diagListeners() ([]Listener, error) {
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC, syscall.NETLINK_INET_DIAG)
	if err != nil {
		return nil, err
	}
	defer syscall.Close(fd)
	var all []Listener
	buffer := make([]byte, 8192) // the kernel's parts are no larger unless the reader's buffer is
	for _, family := range []byte{syscall.AF_INET, syscall.AF_INET6} {
		kernel := &syscall.SockaddrNetlink{Family: syscall.AF_NETLINK}
		if err := syscall.Sendto(fd, diagRequest(family), 0, kernel); err != nil {
			return nil, err
		}
		if all, err = readDiag(fd, buffer, all); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func diagRequest(family byte) []byte {
	message := make([]byte, syscall.NLMSG_HDRLEN+diagRequestSize)
	binary.NativeEndian.PutUint32(message, uint32(len(message)))
	binary.NativeEndian.PutUint16(message[4:], sockDiagByFamily)
	binary.NativeEndian.PutUint16(message[6:], syscall.NLM_F_REQUEST|syscall.NLM_F_DUMP)
	request := message[syscall.NLMSG_HDRLEN:]
	request[0], request[1] = family, syscall.IPPROTO_TCP
	binary.NativeEndian.PutUint32(request[4:], 1<<tcpListen)
	return message
}

// readDiag appends the listeners of one answer. It never has to wait: the kernel writes each part of the answer
// while the part before it is read.
func readDiag(fd int, buffer []byte, all []Listener) ([]Listener, error) {
	for {
		n, _, err := syscall.Recvfrom(fd, buffer, syscall.MSG_DONTWAIT)
		if err != nil {
			return nil, err
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return nil, err
		}
		for _, m := range messages {
			switch {
			case m.Header.Type == sockDiagByFamily && len(m.Data) >= diagAnswerSize:
				all = append(all, diagListener(m.Data))
			case m.Header.Type == syscall.NLMSG_DONE && (len(m.Data) < 4 || binary.NativeEndian.Uint32(m.Data) == 0):
				return all, nil
			default:
				return nil, errors.New("the kernel lists no TCP sockets") // it lacks the module tcp_diag
			}
		}
	}
}

func diagListener(answer []byte) Listener {
	addr := netip.AddrFrom16([16]byte(answer[8:])).Unmap()
	if answer[0] == syscall.AF_INET {
		addr = netip.AddrFrom4([4]byte(answer[8:]))
	}
	port := binary.BigEndian.Uint16(answer[4:])
	user := binary.NativeEndian.Uint32(answer[64:])
	inode := binary.NativeEndian.Uint32(answer[68:])
	return Listener{Addr: netip.AddrPortFrom(addr, port), user: int(user), inode: strconv.FormatUint(uint64(inode), 10)}
}
