package operator

import (
	"context"
	"fmt"
	"io"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/command/cli"
)

const clockAcceptHelp = `Cluster time follows the clocks of most servers, and never goes backward. So if the clocks
are more than a day ahead, it follows them only when NTP or the bucket confirms them, or when most of three or more
servers agree after all were down. Otherwise "waypoint status" shows a problem.

Use this command if the clocks are right. If they are wrong, set them instead.`

// ClockAcceptCommand returns the command "operator clock accept".
func ClockAcceptCommand() *cli.Command {
	f := cli.NewFlags()
	request := &clusterpb.AcceptClockRequest{}
	f.Bool(&request.Check, "check", "only show the times")
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Set cluster time to that of the servers' clocks",
		Help:     clockAcceptHelp,
		Examples: `waypoint operator clock accept -check
			waypoint operator clock accept`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := clusterpb.NewClusterClient(cc).AcceptClock(ctx, request)
				if err != nil {
					return fmt.Errorf("set cluster time: %w", err)
				}
				return conn.Show(env, reply, func(w io.Writer) error { return showClock(w, reply, request.GetCheck()) })
			})
		},
	}
}

func showClock(w io.Writer, reply *clusterpb.AcceptClockResponse, checkOnly bool) error {
	clusterTime := formatUTC(reply.GetClusterTime())
	clocks := formatUTC(reply.GetClocks())
	var err error
	switch {
	case !reply.GetHeld():
		_, err = fmt.Fprintf(w,
			"Cluster time is %s and follows the clocks of the servers. There is nothing to accept.\n", clusterTime)
	case checkOnly:
		_, err = fmt.Fprintf(w,
			"Cluster time is %s, but the clocks of most servers say %s. "+
				"If they are right, run \"waypoint operator clock accept\".\n", clusterTime, clocks)
	default:
		_, err = fmt.Fprintf(w, "Cluster time was %s. It is %s now.\n", clusterTime, clocks)
	}
	return err
}

func formatUTC(t *timestamppb.Timestamp) string { return t.AsTime().Format(time.DateTime + " MST") }
