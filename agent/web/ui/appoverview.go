package ui

import (
	"cmp"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/database/inapp"
)

// appOverview is the first page of an app.
type appOverview struct {
	*appPage
	Attention    *attention
	Source       *deploymentpb.Source // of the deployment in Status; nil if it is not known
	Metrics      *appMetrics
	Timeline     folded[*versionEntry]
	InstanceRows folded[*deploymentpb.Instance]
	Usage        map[string]*instanceUsage // by instance id
}

// VolumePath returns the path of the page of one of the app's volumes.
func (p *appOverview) VolumePath(v *deploymentpb.Volume) string {
	return partPath("volume", &apppb.Ref{Project: p.App.GetProject(), App: v.GetName(), Workspace: p.App.GetWorkspace()})
}

// FailedBuild returns the newest entry if that is a build whose output explains its failure, or nil.
func (p *appOverview) FailedBuild() *versionEntry {
	if newest := cmp.Or(p.Timeline[0]...); newest != nil && newest.Cause != "" {
		return newest
	}
	return nil
}

// IsDatabase reports whether the app is a database server that has a console.
func (p *appOverview) IsDatabase() bool { return inapp.IsServer(p.Status) }

// folded is a list in two parts. A page shows the first part, and the second one only on request.
type folded[T any] [2][]T

func (f *folded[T]) add(item T, shown bool) {
	if shown {
		f[0] = append(f[0], item)
	} else {
		f[1] = append(f[1], item)
	}
}

func loadAppOverview(v *view) (any, error) {
	loaded, err := loadApp(v)
	if err != nil {
		return nil, err
	}
	page := &appOverview{appPage: loaded.(*appPage)}
	api := deploymentpb.NewDeploymentServiceClient(v.conn)
	// There are more builds than deployments, because builds can fail.
	builds, err := api.ListBuilds(v.ctx, &deploymentpb.ListBuildsRequest{App: page.App, PageSize: 2 * recordsShown})
	if err != nil {
		return nil, err
	}
	if page.Source, err = deployedSource(v, page.Status); err != nil {
		return nil, err
	}
	if page.Usage, err = loadInstanceUsage(v); err != nil {
		return nil, err
	}
	if page.Metrics, err = loadAppMetrics(v, len(page.Status.GetUrls()) > 0); err != nil {
		return nil, err
	}
	failed, err := jobpb.NewJobServiceClient(v.conn).List(v.ctx, &jobpb.ListRequest{
		Project: page.App.GetProject(), Workspace: page.App.GetWorkspace(),
		States: []jobpb.State{jobpb.State_STATE_FAILED}, PageSize: recordsShown,
	})
	if err != nil {
		return nil, err
	}
	entries := page.timeline(builds.GetBuilds(), failed.GetJobs())
	page.Metrics.addMarks(entries)
	page.Timeline = foldEntries(entries)
	page.InstanceRows = page.foldInstances()
	page.Attention, err = loadAttention(v, page.App)
	return page, err
}

// deployedSource returns the commit of the deployment in a status, or nil. The newest build may be of another commit.
func deployedSource(v *view, status *deploymentpb.AppStatus) (*deploymentpb.Source, error) {
	d := status.GetDeployment()
	if d == nil {
		return nil, nil
	}
	if d.GetArtifactId() == status.GetBuild().GetArtifactId() {
		return status.GetBuild().GetSource(), nil
	}
	api := deploymentpb.NewDeploymentServiceClient(v.conn)
	found, err := api.GetDeployment(v.ctx, &deploymentpb.GetDeploymentRequest{Id: d.GetId()})
	return found.GetBuild().GetSource(), err
}

// foldInstances keeps the instances of the current version in sight, and those of a version that is being deployed.
// An instance that is not connected stays only until another one has taken its place.
func (p *appPage) foldInstances() folded[*deploymentpb.Instance] {
	current := p.Status.GetDeployment()
	vacancies := map[string]int{current.GetId(): int(current.GetInstances())} // by the ID of a deployment
	for _, d := range p.Deployments {
		if p.Serves(d) || d.GetStatus() == deploymentpb.Status_STATUS_RUNNING {
			vacancies[d.GetId()] = int(d.GetInstances())
		}
	}
	var f folded[*deploymentpb.Instance]
	var absent []*deploymentpb.Instance
	for _, i := range p.Instances {
		_, isCurrent := vacancies[i.GetDeploymentId()]
		switch {
		case !isCurrent:
			f.add(i, false)
		case i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED:
			f.add(i, true)
			vacancies[i.GetDeploymentId()]--
		default:
			absent = append(absent, i)
		}
	}
	slices.SortStableFunc(absent, func(a, b *deploymentpb.Instance) int {
		return b.GetChangedAt().AsTime().Compare(a.GetChangedAt().AsTime())
	})
	for _, i := range absent {
		f.add(i, vacancies[i.GetDeploymentId()] > 0)
		vacancies[i.GetDeploymentId()]--
	}
	return f
}
