package deadconn

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// keepaliveProbes is the number of unanswered keepalives after which the kernel itself ends a connection. It is so high
// that a reaper comes first.
const keepaliveProbes = 15

// enableKeepalive makes the kernel probe idle connections for as long as they last.
func enableKeepalive(path string, sockets []socket, timing Timing) error {
	idle := int(timing.Idle / time.Second)
	interval := int(timing.Probe / time.Second)
	return borrow(path, sockets, func(fd int) error {
		if hasOwnLimit(fd, idle+keepaliveProbes*interval) {
			return nil
		}
		// TCP_KEEPIDLE comes last, because only then does the kernel count the time that has already passed.
		return errors.Join(
			unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, keepaliveProbes),
			unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, interval),
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1),
			unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, idle),
		)
	})
}

// hasOwnLimit reports whether a socket's keepalives end it within so many seconds, or it has TCP_USER_TIMEOUT. With
// that option, a single lost keepalive would end a connection that has long been idle.
func hasOwnLimit(fd, seconds int) bool {
	option := func(level, name int) int {
		value, _ := unix.GetsockoptInt(fd, level, name) // Each TCP socket has these options.
		return value
	}
	probing := option(unix.IPPROTO_TCP, unix.TCP_KEEPCNT) * option(unix.IPPROTO_TCP, unix.TCP_KEEPINTVL)
	isQuick := option(unix.IPPROTO_TCP, unix.TCP_KEEPIDLE)+probing <= seconds
	isOn := option(unix.SOL_SOCKET, unix.SO_KEEPALIVE) != 0
	return isOn && isQuick || option(unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT) != 0
}

// disconnect aborts connections by connecting their sockets to the family AF_UNSPEC, as connect(2) describes.
func disconnect(path string, sockets []socket) error {
	return borrow(path, sockets, func(fd int) error {
		addr := unix.RawSockaddr{Family: unix.AF_UNSPEC}
		_, _, errno := unix.Syscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&addr)), unsafe.Sizeof(addr))
		if errno != 0 {
			return errno
		}
		return nil
	})
}

// borrow calls use with a duplicate of the descriptor of each socket that a process in the namespace still has. It goes
// on after a failure, and returns the first one.
func borrow(path string, sockets []socket, use func(fd int) error) error {
	if len(sockets) == 0 {
		return nil
	}
	wanted := map[string]uint32{}
	for _, s := range sockets {
		wanted[fmt.Sprintf("socket:[%d]", s.inode)] = s.inode
	}
	pids, failure := processesIn(path)
	for _, pid := range pids {
		dir := fmt.Sprintf("/proc/%d/fd", pid)
		fds, _ := numbersIn(dir) // The process may have ended.
		for _, fd := range fds {
			target, _ := os.Readlink(filepath.Join(dir, strconv.Itoa(fd))) // The descriptor may be closed.
			inode, isWanted := wanted[target]
			if !isWanted {
				continue
			}
			err := borrowOne(pid, fd, inode, use)
			if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EBADF) {
				continue // Another process may still have the socket.
			}
			failure = cmp.Or(failure, err)
			delete(wanted, target)
		}
	}
	return failure
}

// borrowOne fails with ESRCH or EBADF if the process no longer has the socket.
func borrowOne(pid, fd int, inode uint32, use func(fd int) error) error {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return fmt.Errorf("open process %d: %w", pid, err)
	}
	defer unix.Close(process)
	duplicate, err := unix.PidfdGetfd(process, fd, 0)
	if err != nil {
		return fmt.Errorf("get a socket of process %d, which needs Linux 5.6 and CAP_SYS_PTRACE: %w", pid, err)
	}
	defer unix.Close(duplicate)
	var stat unix.Stat_t
	if err := unix.Fstat(duplicate, &stat); err != nil {
		return err
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFSOCK || stat.Ino != uint64(inode) {
		return unix.EBADF // The number stands for another file by now.
	}
	return use(duplicate)
}

// processesIn returns the IDs of the processes in a network namespace.
func processesIn(path string) ([]int, error) {
	namespace, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	all, err := numbersIn("/proc")
	if err != nil {
		return nil, err
	}
	var pids []int
	var refusal error
	for _, pid := range all {
		other, err := os.Stat(fmt.Sprintf("/proc/%d/ns/net", pid))
		switch {
		case errors.Is(err, fs.ErrPermission):
			refusal = err
		case err == nil && os.SameFile(namespace, other):
			pids = append(pids, pid)
		}
	}
	if len(pids) == 0 && refusal != nil {
		return nil, fmt.Errorf("find the processes in the network namespace, which needs CAP_SYS_PTRACE: %w", refusal)
	}
	return pids, nil
}

// numbersIn returns the names in a directory that are numbers.
func numbersIn(dir string) ([]int, error) {
	entries, err := os.ReadDir(dir)
	var numbers []int
	for _, entry := range entries {
		if number, err := strconv.Atoi(entry.Name()); err == nil {
			numbers = append(numbers, number)
		}
	}
	return numbers, err
}
