package oldhost

import (
	"context"
	"io"
	"maps"
	"strconv"
	"strings"
)

// This file reads a container in place of an image that the engine cannot save.

// containerSize returns the bytes of a container's file system, or 0 if the engine cannot tell.
func (s Site) containerSize(ctx context.Context, id string) int64 {
	text, _ := s.Shell.Run(ctx, `docker container inspect --size --format '{{json .SizeRootFs}}' "$1"`, id)
	size, _ := strconv.ParseInt(text, 10, 64)
	return size
}

// ExportFiles writes a tar archive with the file system of an image's container, without its mounts.
func (s Site) ExportFiles(ctx context.Context, i Image, to io.Writer) error {
	read := func(archive io.Reader) error {
		_, err := io.Copy(to, archive)
		return err
	}
	return s.Shell.Stream(ctx, strings.NewReader(""), read, `docker export "$1"`, i.Container)
}

// ExportSettings returns the architecture of an image's container, and its settings as an image's configuration has
// them. The service's own variables and labels stay out, because they can have passwords.
func (s Site) ExportSettings(ctx context.Context, i Image) (arch string, settings map[string]any, err error) {
	var found [1]struct {
		Config                  mapping
		ImageManifestDescriptor struct{ Platform struct{ Architecture string } }
	}
	if err := s.inspect(ctx, &found, "container", i.Container); err != nil {
		return "", nil, err
	}
	// The labels of OCI and of Label Schema say which program an image has.
	labels := section(found[0].Config, "Labels")
	maps.DeleteFunc(labels, func(key string, _ any) bool { return !strings.HasPrefix(key, "org.") })
	settings = mapping{"Env": i.env, "Labels": labels}
	for _, key := range []string{"Entrypoint", "Cmd", "User", "WorkingDir", "ExposedPorts", "Healthcheck", "StopSignal"} {
		settings[key] = found[0].Config[key]
	}
	arch = found[0].ImageManifestDescriptor.Platform.Architecture
	if arch == "" {
		arch, err = s.Shell.Run(ctx, `docker version --format '{{.Server.Arch}}'`)
	}
	return arch, settings, err
}
