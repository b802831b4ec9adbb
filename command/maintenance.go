package command

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/hostnamepb"
	"waypoint/command/cli"
	"waypoint/command/output"
)

func maintenanceOnCommand() *cli.Command {
	f := cli.NewFlags()
	var retryAfter time.Duration
	f.Duration(&retryAfter, "retry-after", 5*time.Minute,
		"the `time` after which visitors and search engines should try again")
	turnOn := func(req *hostnamepb.SetMaintenanceRequest) { req.RetryAfter = durationpb.New(retryAfter) }
	return &cli.Command{
		Synopsis: "Show visitors a maintenance page",
		Help: `The app's URLs respond with status 503 and the maintenance_page of its url block, or a plain one, until
"waypoint maintenance off". The app keeps running and can be deployed. The URLs of single deployments still point to
the app: see "waypoint open -deployment".`,
		Examples: `waypoint maintenance on
			waypoint maintenance on -app=web -retry-after=1h`,
		Flags: f,
		Run:   setMaintenance(f, `%s is in maintenance. End it with "waypoint maintenance off".`, turnOn),
	}
}

func maintenanceOffCommand() *cli.Command {
	f := cli.NewFlags()
	turnOff := func(req *hostnamepb.SetMaintenanceRequest) { req.Off = true }
	return &cli.Command{
		Synopsis: "Let visitors reach an app again",
		Examples: `waypoint maintenance off`,
		Flags:    f,
		Run:      setMaintenance(f, "%s is not in maintenance.", turnOff),
	}
}

// setMaintenance adds the flags of "maintenance on" and "maintenance off", and returns their Run function. That
// function lets fill complete the request, and then prints done, which is a format for the name of the app.
func setMaintenance(f *cli.Flags, done string, fill func(*hostnamepb.SetMaintenanceRequest)) cli.RunFunc {
	scope := cli.ScopeFlags(f, "the `app`; default: the project's only app", cli.DefaultWorkspaceUsage)
	conn := cli.CallFlags(f)
	return func(ctx context.Context, env *cli.Env, _ []string) error {
		ref, err := scope.SelectApp(env)
		if err != nil {
			return err
		}
		req := &hostnamepb.SetMaintenanceRequest{App: ref}
		fill(req)
		return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
			reply, err := hostnamepb.NewSiteServiceClient(cc).SetMaintenance(ctx, req)
			if err != nil {
				return fmt.Errorf("switch the maintenance of %s: %w", output.AppPath(ref), err)
			}
			return conn.Show(env, reply, output.Linef(done, inWorkspace(output.AppPath(ref), ref.GetWorkspace())))
		})
	}
}
