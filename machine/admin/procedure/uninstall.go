package procedure

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"waypoint/api/machinepb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
)

// UninstallOptions are the choices of "waypoint machine uninstall".
type UninstallOptions struct {
	Destination       string
	DeleteData, Force bool
	// WithCluster calls a function with an admin's connection. Only a machine whose services are on needs one.
	WithCluster func(ctx context.Context, use func(context.Context, grpc.ClientConnInterface) error) error
}

// Uninstall takes Waypoint off a machine that has left its cluster, or off the only one. It does not use s.Cluster, and can
// be repeated.
func Uninstall(ctx context.Context, s *Session, o UninstallOptions) (*Result, error) {
	h, err := s.connect(ctx, o.Destination)
	if err != nil {
		return nil, err
	}
	system := h.System
	isOn := func(u setup.Unit) bool { return u.Active || u.Enabled }
	var isLast bool
	if slices.ContainsFunc([]setup.Unit{system.Server, system.Runner, system.Service}, isOn) && !o.Force {
		err := o.WithCluster(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
			isLast, err = checkDispensable(ctx, conn, system)
			return err
		})
		if errs.Is(err, errs.Conflict) {
			return nil, err
		}
		if err != nil {
			return nil, fmt.Errorf("the services on %s are on, and it is not known whether a cluster needs them: %w\n"+
				"Log in to its cluster, or add -force if that cluster is gone", system.Name, err)
		}
	}
	listing, err := h.Run(ctx, "list-data.sh")
	if err != nil {
		return nil, fmt.Errorf("%s: list its data: %w", system.Name, err)
	}
	data := lifecycle.ParseData(listing, system.Store)
	plan := lifecycle.PlanUninstall(system.Name, data, isLast, o.DeleteData)
	if err := s.Confirm(ctx, plan, "Take Waypoint off "+system.Name+"?"); err != nil {
		return nil, err
	}
	s.Progress(system.Name, "stopping its containers")
	if _, err := h.Run(ctx, "remove-containers.sh"); err != nil {
		return nil, unfinished(fmt.Errorf("%s: remove its containers: %w", system.Name, err))
	}
	s.Progress(system.Name, "removing Waypoint")
	if _, err := h.Run(ctx, "uninstall.sh", fmt.Sprint(o.DeleteData)); err != nil {
		return nil, unfinished(fmt.Errorf("%s: remove Waypoint: %w", system.Name, err))
	}
	text := fmt.Sprintf("Waypoint and its data are gone from %s.\n", system.Name)
	if !o.DeleteData {
		text = fmt.Sprintf("Waypoint is gone from %s, and its data stays.\n%s", system.Name, data.HowToRead())
	}
	return s.result(plan, text), nil
}

// checkDispensable refuses a machine that shares its cluster with others. It reports whether the machine is the only one.
func checkDispensable(ctx context.Context, conn grpc.ClientConnInterface, system *setup.System) (isLast bool, _ error) {
	cluster, err := versionpb.NewVersionClient(conn).Get(ctx, &versionpb.GetRequest{})
	if err != nil {
		return false, err
	}
	list, err := machinepb.NewMachineServiceClient(conn).List(ctx, &machinepb.ListRequest{})
	if err != nil {
		return false, err
	}
	isListed := slices.ContainsFunc(list.GetMachines(), func(m *machinepb.Status) bool { return isMachine(system, m.GetMachine()) })
	isOfCluster := system.Node != nil && system.Node.ClusterID == cluster.GetClusterId()
	switch {
	case isListed && len(list.GetMachines()) > 1:
		return false, errs.New(errs.Conflict, `%s is one of the cluster's %d machines: run "waypoint machine remove %[1]s" first`,
			system.Name, len(list.GetMachines()))
	case isOfCluster:
		return isListed, nil
	}
	return false, errs.New(errs.NotFound, "the cluster that you are logged in to does not know this machine")
}
