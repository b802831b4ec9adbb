package logs

import (
	"context"
	"sync"
	"time"

	"waypoint/api/logspb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/rpc/names"
)

const (
	maxSteps = 1000
	// countWait bounds how long a node may take to count its lines.
	countWait = time.Second
)

// Volume counts the lines that the instances of an app have written in each step of time. Each node
// counts the lines of its own instances.
func (s *Service) Volume(ctx context.Context, req *logspb.VolumeRequest) (*logspb.VolumeResponse, error) {
	app, err := names.Ref(req.GetApp())
	if err != nil {
		return nil, err
	}
	if n := req.GetSteps(); n == 0 || n > maxSteps || req.GetStep().AsDuration() <= 0 {
		return nil, errs.New(errs.Invalid,
			"volume of logs: %d steps of %s are out of range: ask for 1 to %d steps",
			n, req.GetStep().AsDuration(), maxSteps)
	}
	tx, _, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	homes := map[string]*nodepb.CountLinesRequest{}
	for _, row := range tx.Instances(app, "", true) {
		home := homes[row.GetNodeId()]
		if home == nil {
			home = &nodepb.CountLinesRequest{
				Start: req.GetStart().AsTime().UnixNano(),
				Step:  int64(req.GetStep().AsDuration()),
				Steps: req.GetSteps(),
			}
			homes[row.GetNodeId()] = home
		}
		home.InstanceIds = append(home.InstanceIds, row.GetId())
	}
	return &logspb.VolumeResponse{Deployments: s.count(ctx, homes)}, nil
}

// count asks all homes at the same time, and adds up what they answer.
func (s *Service) count(ctx context.Context, homes map[string]*nodepb.CountLinesRequest) []*logspb.Volume {
	ctx, cancel := context.WithTimeout(ctx, countWait)
	defer cancel()
	var (
		asking task.WaitGroup
		mu     sync.Mutex
		list   []*logspb.Volume
	)
	byID := map[string]*logspb.Volume{}
	for node, req := range homes {
		asking.Go(func() {
			answer, err := s.countAt(ctx, node, req)
			if err != nil {
				s.cfg.Logger.Debug("logs: node does not count its lines", "node", node, "error", err)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, v := range answer.GetDeployments() {
				sum := byID[v.GetDeploymentId()]
				if sum == nil {
					byID[v.GetDeploymentId()] = v
					list = append(list, v)
					continue
				}
				for i, n := range v.GetLines() {
					sum.Lines[i] += n
				}
			}
		})
	}
	asking.Wait()
	return list
}

func (s *Service) countAt(
	ctx context.Context, nodeID string, req *nodepb.CountLinesRequest,
) (*nodepb.CountLinesResponse, error) {
	if nodeID == s.cfg.NodeID {
		return s.cfg.Local.CountLines(ctx, req), nil
	}
	conn, err := s.cfg.Peer(nodeID)
	if err != nil {
		return nil, err
	}
	return nodepb.NewNodeServiceClient(conn).CountLines(ctx, req)
}
