package volume

import (
	"context"

	"waypoint/api/commandpb"
	"waypoint/api/volumepb"
	"waypoint/rpc/call"
)

// ListOnHost lists the plain volumes that a machine should have.
func (s *Service) ListOnHost(ctx context.Context, req *volumepb.ListOnHostRequest) (*volumepb.ListResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	var list []*volumepb.Volume
	for _, p := range tx.Projects() {
		for _, v := range p.GetVolumes() {
			if v.Agent() != req.GetHost() || v.GetHasCopies() {
				continue
			}
			status := tx.VolumeBackups(p.GetName(), v.GetWorkspace(), v.GetName()).GetStatus()
			list = append(list, &volumepb.Volume{
				Project: p.GetName(),
				Volume:  v,
				Backups: &volumepb.Backups{Status: status},
			})
		}
	}
	answer := &volumepb.ListResponse{}
	answer.Volumes, answer.NextPageToken, err = call.Page(req, list, call.Same)
	return answer, err
}

// Observe records whether a machine has a volume.
func (s *Service) Observe(ctx context.Context, req *volumepb.ObserveRequest) (*volumepb.ObserveResponse, error) {
	command := &commandpb.Command_VolumeObserve{VolumeObserve: &commandpb.VolumeObserve{Observation: req}}
	_, err := s.cfg.State.Write(ctx, command)
	return &volumepb.ObserveResponse{}, err
}
