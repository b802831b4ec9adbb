//go:build !linux

package main

import (
	"context"
	"errors"
)

func runOnMachines(context.Context, *screen, string) error {
	return errors.New("this demo needs Linux")
}
