package runner

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/volumepb"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

const (
	volumeInterval = 15 * time.Second // between a runner's looks at the volumes of its machine
	observeTimeout = 30 * time.Second // for one of them
)

// pluginVolume describes a recorded volume to plugins.
func pluginVolume(v *deploymentpb.Volume) plugin.Volume {
	return plugin.Volume{Name: v.GetName(), Source: v.GetSource(), Host: v.GetHost(), Machine: v.GetMachine(), ID: v.GetId(), Missing: v.Missing()}
}

// watchVolumes tells the cluster which of the volumes that this machine should have are there, until ctx ends.
func (r *Runner) watchVolumes(ctx context.Context) {
	select {
	case <-r.attached:
	case <-ctx.Done():
		return
	}
	api := volumepb.NewVolumeServiceClient(r.config.Client.Conn())
	tick := time.NewTicker(volumeInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		answer, err := api.ListOnHost(ctx, &volumepb.ListOnHostRequest{Host: r.config.Host})
		if err == nil {
			err = observe(ctx, api, r.config.Host, answer.GetVolumes())
		}
		if err != nil { // That is usual while a server has release 0.2, and for a runner that may not use Docker.
			r.config.Logger.Debug("cannot report the volumes of this machine, retrying", "error", err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// observeVolumes is one round of watchVolumes before a deployment, for machines without a runner that stays. A failure does
// not matter: the platform looks at the volumes itself.
func observeVolumes(ctx context.Context, p *pipeline, volumes []*deploymentpb.Volume) {
	op := p.spec.GetOperation()
	if op != jobpb.Operation_OPERATION_UP && op != jobpb.Operation_OPERATION_DEPLOY || !p.attempt.registration.GetRecordsVolumeIds() {
		return
	}
	var own []*volumepb.Volume
	for _, v := range volumes {
		if v.GetWorkspace() == p.project.Workspace && v.Agent() == p.config.Host {
			own = append(own, &volumepb.Volume{Project: p.project.Name, Volume: v})
		}
	}
	_ = observe(ctx, volumepb.NewVolumeServiceClient(p.config.Client.Conn()), p.config.Host, own)
}

// observe compares records with the Docker engine of this machine, and reports those that are outdated. Host is the runner's.
func observe(ctx context.Context, api volumepb.VolumeServiceClient, host string, records []*volumepb.Volume) error {
	if len(records) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	var recorded []plugin.Volume
	for _, record := range records {
		recorded = append(recorded, pluginVolume(record.GetVolume()))
	}
	found, err := engine.FindVolumes(ctx, recorded)
	if err != nil {
		return err
	}
	for i, v := range found {
		if v == recorded[i] {
			continue
		}
		req := &volumepb.ObserveRequest{Project: records[i].GetProject(), Recorded: records[i].GetVolume()}
		if !v.Missing {
			req.Found = &deploymentpb.Volume{Id: v.ID, Host: v.Host, Machine: v.Machine, RunnerHost: host}
		}
		if _, err := api.Observe(ctx, req); err != nil {
			return fmt.Errorf("report volume %s: %w", v.Source, err)
		}
	}
	return nil
}
