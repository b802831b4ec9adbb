package runner

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/uploadpb"
	"waypoint/config"
	"waypoint/errs"
	"waypoint/git/checkout"
	"waypoint/internal/resume"
	"waypoint/upload"
	"waypoint/upload/folder"
)

// downloadTimeout is how long a runner tries to get a folder from the cluster.
const downloadTimeout = 10 * time.Minute

// projectFolder is the folder with the project file of a job.
type projectFolder struct {
	path      string
	source    *deploymentpb.Source // the commit that it was taken from; nil: unknown
	temp      *tempDir             // that has the folder; nil: it is a user's own
	checkout  *checkout.Checkout   // that has the folder; nil: none
	unchanged bool                 // the commit that polling has found need not be deployed
}

// openFolder returns the folder that the job names, or a copy that the caller removes.
func openFolder(ctx context.Context, o *operation) (*projectFolder, error) {
	switch {
	case o.spec.GetUploadId() != "":
		return openUpload(ctx, o)
	case o.spec.GetSource().GetUrl() != "":
		return openCheckout(ctx, o)
	}
	path, err := config.FindProject(o.spec.GetFolder())
	if err != nil {
		return nil, err
	}
	f := &projectFolder{path: filepath.Dir(path)}
	if op := o.spec.GetOperation(); op == jobpb.Operation_OPERATION_BUILD || op == jobpb.Operation_OPERATION_UP {
		f.source = FindSource(ctx, f.path)
	}
	return f, nil
}

// openUpload gets the folder that a user has sent for the job.
func openUpload(ctx context.Context, o *operation) (*projectFolder, error) {
	temp, err := newTempDir()
	if err != nil {
		return nil, err
	}
	f := &projectFolder{path: temp.path, source: o.spec.GetSource(), temp: temp}
	if err := download(ctx, o, temp); err != nil {
		f.remove(o)
		return nil, err
	}
	return f, nil
}

// commit describes the source to expressions of the project file.
func (f *projectFolder) commit() *config.Commit {
	if f.source == nil {
		return nil
	}
	return &config.Commit{Hash: f.source.GetCommit(), Ref: f.source.GetRef(), URL: f.source.GetUrl(), Modified: f.source.GetModified()}
}

// remove removes the folder if it is a copy.
func (f *projectFolder) remove(o *operation) {
	if f.temp == nil {
		return
	}
	if err := f.temp.remove(); err != nil {
		o.config.Logger.Warn("cannot remove the folder of a job", "job", o.attempt.key.job, "error", err)
	}
	if f.checkout != nil {
		f.checkout.Close()
	}
}

// download gets the folder that was sent for the job. It tries again if a node is lost.
func download(ctx context.Context, o *operation, to *tempDir) error {
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	client := uploadpb.NewUploadServiceClient(o.attempt.runner.config.Client.Conn())
	policy := resume.Policy{MinPause: retryMin, MaxPause: retryMax, Retry: func(err error) bool { return errs.Is(err, errs.Unavailable) }}
	err := policy.Run(ctx, func(ctx context.Context, _ func()) error {
		if err := to.clear(); err != nil {
			return err
		}
		files, err := get(ctx, client, o.spec.GetUploadId(), to.path)
		if err == nil {
			o.printf("the project's folder has %d files\n", files)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("get the project's folder: %w", err)
	}
	return nil
}

func get(ctx context.Context, client uploadpb.UploadServiceClient, id, dir string) (files int, err error) {
	stream, err := client.Get(ctx, &uploadpb.GetRequest{Id: id})
	if err != nil {
		return 0, errs.FromStatus(err)
	}
	manifest, err := upload.ReceiveManifest(stream.Recv)
	if err != nil {
		return 0, errs.FromStatus(err)
	}
	contents, err := upload.NewReader(func() ([]byte, error) {
		part, err := stream.Recv()
		return part.GetZstd(), err
	})
	if err != nil {
		return 0, err
	}
	return len(manifest), errs.FromStatus(folder.Write(dir, manifest, contents))
}
