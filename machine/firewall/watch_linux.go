package firewall

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Watch calls changed once at the start, and then whenever anybody has changed any of this machine's nftables rules.
// It returns when ctx ends, or if the kernel sends no such news.
func Watch(ctx context.Context, changed func()) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	if err != nil {
		return fmt.Errorf("watch the firewall rules: %w", err)
	}
	socket := os.NewFile(uintptr(fd), "nftables")
	defer socket.Close()
	const nftablesGroup = 1 << (unix.NFNLGRP_NFTABLES - 1)
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: nftablesGroup}); err != nil {
		return fmt.Errorf("watch the firewall rules: %w", err)
	}
	stopClosing := context.AfterFunc(ctx, func() { socket.Close() })
	defer stopClosing()
	// Only the arrival of a message matters. The kernel cuts off what does not fit.
	message := make([]byte, unix.NLMSG_HDRLEN)
	for {
		changed()
		_, err := socket.Read(message)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		// ENOBUFS means that there were more changes than the socket holds.
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return fmt.Errorf("watch the firewall rules: %w", err)
		}
	}
}
