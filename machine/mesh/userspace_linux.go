package mesh

import (
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/ipc"
	"golang.zx2c4.com/wireguard/tun"

	"waypoint/internal/logonce"
	"waypoint/internal/task"
)

// userspace is wireguard-go in this process.
type userspace struct {
	device  *device.Device
	control net.Listener // the socket in /var/run/wireguard, through which wgctrl and "wg show" reach the device
	served  sync.WaitGroup
}

// startUserspace runs wireguard-go on the TUN interface, which it creates if an earlier process has not left one.
func startUserspace(mtu int, logger hclog.Logger) (*userspace, error) {
	tunnel, err := tun.CreateTUN(Interface, mtu)
	if err != nil {
		return nil, err
	}
	if err := persist(tunnel); err != nil {
		return nil, errors.Join(err, tunnel.Close())
	}
	control, err := listen()
	if err != nil {
		return nil, errors.Join(err, tunnel.Close())
	}
	u := &userspace{device: device.NewDevice(tunnel, conn.NewDefaultBind(), deviceLogger(logger)), control: control}
	u.served.Go(u.serve)
	return u, nil
}

// persist lets the interface, with its address and its route, outlive this process.
func persist(tunnel tun.Device) error {
	raw, err := tunnel.File().SyscallConn()
	if err != nil {
		return err
	}
	var refusal error
	err = raw.Control(func(fd uintptr) { refusal = unix.IoctlSetInt(int(fd), unix.TUNSETPERSIST, 1) })
	return errors.Join(err, refusal)
}

func listen() (net.Listener, error) {
	file, err := ipc.UAPIOpen(Interface)
	if err != nil {
		return nil, fmt.Errorf("open the control socket: %w", err)
	}
	defer file.Close()
	listener, err := net.FileListener(file)
	if err != nil {
		return nil, fmt.Errorf("open the control socket: %w", err)
	}
	listener.(*net.UnixListener).SetUnlinkOnClose(true)
	return listener, nil
}

// deviceLogger logs each kind of error once, because wireguard-go reports some errors for every packet.
func deviceLogger(logger hclog.Logger) *device.Logger {
	var mu sync.Mutex
	var seen logonce.Filter
	logError := func(format string, args ...any) {
		message := fmt.Sprintf(format, args...)
		mu.Lock()
		defer mu.Unlock()
		if seen.First(message) {
			logger.Warn("wireguard-go has reported an error", "error", message)
		}
	}
	return &device.Logger{Verbosef: device.DiscardLogf, Errorf: logError}
}

// serve answers on the control socket until it is closed. Only root can connect, and each client leaves at once.
func (u *userspace) serve() {
	for {
		client, err := u.control.Accept()
		if err != nil {
			u.device.Close() // Nobody could configure the device any more, so Link starts another one.
			return
		}
		u.served.Go(func() { u.device.IpcHandle(client) })
	}
}

// isRunning is false once the device has stopped, as it does when somebody deletes its interface.
func (u *userspace) isRunning() bool {
	return !task.IsClosed(u.device.Wait())
}

func (u *userspace) close() {
	_ = u.control.Close() // A socket file that stays behind is replaced by the next start.
	u.served.Wait()
}
