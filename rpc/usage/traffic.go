package usage

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/usagepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/names"
	"waypoint/rpc/session/usage"
)

const (
	listSteps = 20  // of the hour that ListTraffic covers
	maxSteps  = 300 // that a node may ask for
	// listWait is shorter than nodeWait, because overviews must be quick when a node has just failed.
	listWait = 250 * time.Millisecond
)

// TrafficHistory returns the requests of an app, with their latency.
func (s *Service) TrafficHistory(ctx context.Context, req *usagepb.HistoryRequest) (*usagepb.TrafficResponse, error) {
	ref, tx, err := s.openHistory(ctx, "requests", req)
	if err != nil {
		return nil, err
	}
	step, count := usage.Steps(req.GetSpan().AsDuration())
	local := s.lastSteps(ref, step, count)
	local.Latency = true
	return s.gather(ctx, tx, local), nil
}

// ListTraffic returns the last hour of the apps that the caller may see.
func (s *Service) ListTraffic(ctx context.Context, req *usagepb.ListTrafficRequest) (*usagepb.TrafficResponse, error) {
	ref, err := names.Filter(req.GetApp())
	if err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	return s.gather(ctx, tx, s.lastSteps(ref, time.Hour/listSteps, listSteps)), nil
}

// TrafficLocal returns the requests that this node has taken.
func (s *Service) TrafficLocal(_ context.Context, req *usagepb.TrafficLocalRequest) (*usagepb.TrafficResponse, error) {
	if req.GetStep().GetSeconds() < 1 || req.GetSteps() > maxSteps {
		return nil, errs.New(errs.Invalid, "history of requests: ask for at most %d steps of a second or more", maxSteps)
	}
	apps := s.cfg.Local.Traffic.Read(req)
	if req.GetLatency() {
		for _, series := range apps {
			series.Paths = s.cfg.Local.Traffic.Paths(s.cfg.Local.Now(), usage.AppOf(series.GetApp()))
		}
	}
	return &usagepb.TrafficResponse{Start: req.GetStart(), Step: req.GetStep(), Apps: apps}, nil
}

// lastSteps asks for the steps up to the current one.
func (s *Service) lastSteps(ref *apppb.Ref, step time.Duration, count uint32) *usagepb.TrafficLocalRequest {
	start := s.cfg.Local.Now().Truncate(step).Add(-step * time.Duration(count-1))
	return &usagepb.TrafficLocalRequest{App: ref, Start: timestamppb.New(start), Step: durationpb.New(step), Steps: count}
}

// gather adds up what all nodes have of the workspaces that tx shows.
func (s *Service) gather(
	ctx context.Context, tx *state.Tx, req *usagepb.TrafficLocalRequest,
) *usagepb.TrafficResponse {
	answers, failures := ask(ctx, s, nodeIDs(tx), req, s.TrafficLocal, usagepb.UsageServiceClient.TrafficLocal)
	sums := map[usage.App]*usagepb.Traffic{}
	for _, answer := range answers {
		for _, series := range answer.GetApps() {
			app := usage.AppOf(series.GetApp())
			addSeries(series, sums[app])
			sums[app] = series
		}
	}
	response := &usagepb.TrafficResponse{Start: req.GetStart(), Step: req.GetStep()}
	for _, app := range slices.SortedFunc(maps.Keys(sums), usage.App.Compare) {
		// Nodes may still have the requests of a destroyed project of the same name.
		if p := tx.Predecessor(app.Project); p != nil {
			clearBefore(sums[app], req, p.GetDestroyedAt().AsTime())
			if s.cfg.Local.Now().Sub(p.GetDestroyedAt().AsTime()) < 2*time.Hour {
				sums[app].Paths = nil
			}
		}
		sums[app].Paths = joinPaths(sums[app].GetPaths())
		hasRequests := slices.ContainsFunc(sums[app].GetRequests(), func(n uint64) bool { return n > 0 })
		if hasRequests && tx.Project(app.Project) != nil && tx.SeesWorkspace(app.Project, app.Workspace) {
			response.Apps = append(response.Apps, sums[app])
		}
	}
	for node := range failures {
		response.SilentNodes = append(response.SilentNodes, tx.Node(node).GetName())
	}
	slices.Sort(response.SilentNodes)
	return response
}

// countsOf returns all lists of counts of a series, which may be nil.
func countsOf(series *usagepb.Traffic) [][]uint64 {
	lists := [][]uint64{series.GetRequests(), series.GetErrors()}
	for _, bucket := range series.GetLatency() {
		lists = append(lists, bucket.GetAnswers())
	}
	return lists
}

func addSeries(sum, other *usagepb.Traffic) {
	to, from := countsOf(sum), countsOf(other)
	for list := range min(len(to), len(from)) {
		for i := range min(len(to[list]), len(from[list])) {
			to[list][i] += from[list][i]
		}
	}
	if sum.SlowestMs == nil { // A node of release 0.6 has answered.
		sum.SlowestMs = other.GetSlowestMs()
	}
	for i := range min(len(sum.GetSlowestMs()), len(other.GetSlowestMs())) {
		sum.SlowestMs[i] = max(sum.SlowestMs[i], other.GetSlowestMs()[i])
	}
	sum.Paths = append(sum.Paths, other.GetPaths()...)
}

// joinPaths adds up the counts that several nodes and hours have for a path.
func joinPaths(all []*usagepb.Path) (joined []*usagepb.Path) {
	sums := map[string]*usagepb.Path{}
	for _, p := range all {
		sum := sums[p.GetPath()]
		if sum == nil {
			sums[p.GetPath()] = p
			joined = append(joined, p)
			continue
		}
		sum.Errors += p.GetErrors()
		sum.Slow += p.GetSlow()
		sum.SlowMs += p.GetSlowMs()
	}
	return joined
}

// clearBefore empties the steps that begin before a time.
func clearBefore(series *usagepb.Traffic, req *usagepb.TrafficLocalRequest, at time.Time) {
	step := req.GetStep().AsDuration()
	steps := int((max(at.Sub(req.GetStart().AsTime()), 0) + step - 1) / step)
	for _, counts := range countsOf(series) {
		clear(counts[:min(steps, len(counts))])
	}
}
