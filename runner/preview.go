package runner

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"waypoint/api/jobpb"
	"waypoint/api/previewpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// envPreviewURL is the variable in which an app of a preview finds its own URL.
const envPreviewURL = "WAYPOINT_PREVIEW_URL"

// previewStage records the "preview" block, and does what a job in a preview has to do besides deploying.
type previewStage struct {
	*operation
	project *projectfile.Project
}

func (s previewStage) api() previewpb.PreviewServiceClient {
	return previewpb.NewPreviewServiceClient(s.Conn)
}

// begin is called before the apps are deployed.
func (s previewStage) begin(ctx context.Context, apps []*projectfile.App) error {
	preview := s.Registration.GetPreview()
	if preview == nil {
		return s.configure(ctx)
	}
	if err := s.checkPrepareApp(preview); err != nil {
		return err
	}
	if preview.NeedsLogin() {
		s.Printf("visitors must log in, or get a link with \"waypoint open -workspace=%s\"\n", preview.GetWorkspace())
	}
	return s.setVariables(ctx, preview, apps)
}

// configure records the "preview" block, or that there is none, if this job's project file is the one that counts.
func (s previewStage) configure(ctx context.Context) error {
	known := s.Registration
	settings := s.project.Previews
	if known.GetPreviews().Agrees(settings) || s.Spec.GetOperation() != jobpb.Operation_OPERATION_UP {
		return nil
	}
	if !known.GetConfiguresPreviews() {
		if settings != nil {
			s.Printf("Warning: the preview block of this job has no effect: see \"waypoint preview list -help\".\n")
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, job.CallTimeout)
	defer cancel()
	request := &previewpb.ConfigureRequest{Project: s.project.Name, Settings: settings}
	if _, err := s.api().Configure(ctx, request); err != nil {
		return fmt.Errorf("record the preview block: %w", err)
	}
	s.Printf("%s\n", settings.Describe())
	return nil
}

// checkPrepareApp refuses to start any app on data that could never be prepared.
func (s previewStage) checkPrepareApp(preview *previewpb.Preview) error {
	name := preview.GetSettings().GetPrepareApp()
	if preview.GetPrepared() || name == "" {
		return nil
	}
	if app := s.project.App(name); app == nil || app.Deploy == nil || app.NoEntrypoint {
		return errs.New(errs.Invalid, `"prepare" runs in app %s, which this commit does not deploy `+
			`with the entrypoint, so the preview gets no URL: `+
			`keep that app, or first change the preview block outside of the pull request`, name)
	}
	return nil
}

// setVariables tells the apps that they are a preview, and their URLs.
func (s previewStage) setVariables(ctx context.Context, preview *previewpb.Preview, apps []*projectfile.App) error {
	var served []string
	for _, app := range apps {
		app.Env[projectfile.EnvPreview] = strconv.FormatUint(preview.GetNumber(), 10)
		if app.Deploy != nil && !app.NoEntrypoint && !app.Service.GetWorker() && !app.Service.GetNoHostname() {
			served = append(served, app.Name)
		}
	}
	if len(served) == 0 {
		return nil
	}
	urls, err := valueProvider{ctx, s.operation}.URLs(s.project.Names(), served)
	if errs.Is(err, errs.Conflict) || errs.Is(err, errs.NotFound) {
		s.Printf("Warning: %s is not set: %v\n", envPreviewURL, err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("get the URLs of the preview: %w", err)
	}
	for name, url := range urls {
		s.project.App(name).Env[envPreviewURL] = strings.TrimSuffix(url, "/")
	}
	return nil
}

// prepare is called after an app's release, and so after its migrations. It runs the command "prepare" if the workspace
// is a preview that still needs it in this app.
func (s previewStage) prepare(ctx context.Context, app string) error {
	preview := s.Registration.GetPreview()
	if preview.GetPrepared() || preview.GetSettings().GetPrepareApp() != app {
		return nil
	}
	return s.Stage("prepare", app, func() (string, error) {
		h, err := s.history(ctx, s.AppRef(app))
		if err != nil {
			return "", err
		}
		d, err := s.getDeployment(ctx, h.serving().GetDeploymentId())
		if err != nil {
			return "", err
		}
		if err := s.deployment(d).runCommand(ctx, preview.GetSettings().GetPrepare()); err != nil {
			return "", err
		}
		ctx, cancel := job.RecordContext(ctx)
		defer cancel()
		if _, err := s.api().MarkPrepared(ctx, &previewpb.MarkPreparedRequest{}); err != nil {
			return "", fmt.Errorf("record that the command has run: %w", err)
		}
		return "the preview's URLs are served from now on", nil
	})
}

// previewLimits returns plugin.App.PreviewLimits for a job. The limits come from the servers, and never from the job's
// project file, with which a pull request could raise its own.
func previewLimits(known *runnerpb.Registration) *plugin.Limits {
	if known.GetPreview() == nil {
		return nil
	}
	settings := cmp.Or(known.GetPreviews(), known.GetPreview().GetSettings())
	return &plugin.Limits{
		MemoryBytes: settings.GetMemoryBytes(),
		NanoCPUs:    int64(settings.GetCpuMillicores()) * 1e6,
		Pids:        int64(settings.GetPidsLimit()),
	}
}
