// Command waypoint is the command line, the server and the runner of Waypoint.
// The commands are in package command.
package main

import (
	"context"
	"fmt"
	"os"

	"waypoint/command"
	"waypoint/command/cli"
	"waypoint/internal/grpcpool"
	"waypoint/internal/memlimit"
)

func main() {
	memlimit.Set()
	grpcpool.Install()
	env, err := cli.NewEnv()
	if err != nil {
		fmt.Fprintf(os.Stderr, "Error: start: %v\n", err)
		os.Exit(1)
	}
	os.Exit(profiled(func() int { return command.Main(context.Background(), env, os.Args[1:]) }))
}
