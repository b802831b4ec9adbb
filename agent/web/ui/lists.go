package ui

import (
	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/api/machinepb"
	"waypoint/api/volumepb"
	"waypoint/errs"
)

// listMachines lists the machines. The answer is nil for servers before release 0.3, which lack this call.
func listMachines(v *view, request *machinepb.ListRequest) (*machinepb.ListResponse, error) {
	list, err := machinepb.NewMachineServiceClient(v.conn).List(v.ctx, request)
	if errs.Is(err, errs.Unimplemented) {
		return nil, nil
	}
	return list, err
}

// listDatabases lists the databases that match a filter, which may be nil. Servers of release 0.1 have none.
func listDatabases(v *view, filter *apppb.Ref) ([]*databasepb.Status, error) {
	request := &databasepb.ListDatabasesRequest{App: filter}
	answer, err := databasepb.NewDatabaseServiceClient(v.conn).ListDatabases(v.ctx, request)
	if errs.Is(err, errs.Unimplemented) {
		return nil, nil
	}
	return answer.GetDatabases(), err
}

// listVolumes is like listDatabases for volumes.
func listVolumes(v *view, filter *apppb.Ref) ([]*volumepb.Volume, error) {
	answer, err := volumepb.NewVolumeServiceClient(v.conn).List(v.ctx, &volumepb.ListRequest{App: filter})
	if errs.Is(err, errs.Unimplemented) {
		return nil, nil
	}
	return answer.GetVolumes(), err
}
