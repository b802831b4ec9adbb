//go:build !linux

package main

import (
	"context"
	"errors"

	"waypoint/test/harness"
)

var errNeedsLinux = errors.New("it needs the network namespaces of Linux")

func measureVisitor(context.Context, *harness.Cluster) ([]row, error) { return nil, errNeedsLinux }

func visitorProgram([]string) error { return errNeedsLinux }

func measurePartial(context.Context, *harness.Cluster) ([]row, error) {
	return nil, errors.New("this benchmark needs the network namespaces of Linux")
}
