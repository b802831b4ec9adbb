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
	const nftablesGroup = 1 << (unix.NFNLGRP_NFTABLES - 1)
	return fmt.Errorf("watch the firewall rules: %w", watch(ctx, unix.NETLINK_NETFILTER, nftablesGroup, changed))
}

// WatchLinks is like Watch, for this machine's network interfaces.
func WatchLinks(ctx context.Context, changed func()) error {
	return fmt.Errorf("watch the interfaces: %w", watch(ctx, unix.NETLINK_ROUTE, unix.RTMGRP_LINK, changed))
}

// watch follows multicast groups of a netlink protocol. It never returns nil.
func watch(ctx context.Context, protocol int, groups uint32, changed func()) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return err
	}
	socket := os.NewFile(uintptr(fd), "netlink")
	defer socket.Close()
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}); err != nil {
		return err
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
			return err
		}
	}
}
