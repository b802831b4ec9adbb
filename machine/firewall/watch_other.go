//go:build !linux

package firewall

import (
	"context"
	"errors"
)

// Watch fails, because only Linux has nftables.
func Watch(context.Context, func()) error { return errors.New("the firewall needs Linux") }

// WatchLinks fails like Watch.
func WatchLinks(ctx context.Context, changed func()) error { return Watch(ctx, changed) }
