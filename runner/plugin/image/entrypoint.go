package image

import (
	"archive/tar"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Starts reports whether containers of an image start the entrypoint.
func Starts(base v1.Image) (bool, error) {
	config, err := base.ConfigFile()
	if err != nil {
		return false, err
	}
	return StartsEntrypoint(command(config)), nil
}

// command returns what a container of the image starts.
func command(c *v1.ConfigFile) []string { return slices.Concat(c.Config.Entrypoint, c.Config.Cmd) }

// WithEntrypoint returns the base image with one more layer, which has the entrypoint. Its containers start the
// entrypoint, which starts the base's command. If the base already starts the entrypoint, the base itself is returned.
// The same base and entrypoint result in the same digest. The base need not have a command, because a deployment
// can give it one.
func WithEntrypoint(base v1.Image, find plugin.Binary) (v1.Image, error) {
	config, err := base.ConfigFile()
	if err != nil {
		return nil, err
	}
	if StartsEntrypoint(command(config)) {
		return base, nil
	}
	binary, err := find(config.OS, config.Architecture)
	if err != nil {
		return nil, err
	}
	added, err := memoryLayer(func(w io.Writer) error { return writeEntrypoint(w, binary) })
	if err != nil {
		return nil, errs.New(errs.Invalid, "read the entrypoint: %w", err)
	}
	settings := map[string]any{"Entrypoint": AddEntrypoint(config.Config.Entrypoint)}
	if signal := config.Config.StopSignal; signal != "" {
		// Only the engine reads the image's stop signal, so the entrypoint needs it as a variable.
		settings["Env"] = slices.Concat([]string{plugin.EnvStopSignal + "=" + signal}, config.Config.Env)
	}
	return Append(base, added, "waypoint: add "+EntrypointPath, settings)
}

// writeEntrypoint writes an archive with the entrypoint and its directory. Any user can run it.
func writeEntrypoint(w io.Writer, binary string) error {
	file, err := os.Open(binary)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	archive := tar.NewWriter(w)
	name := strings.TrimPrefix(EntrypointPath, "/")
	for _, header := range []*tar.Header{
		{Typeflag: tar.TypeDir, Name: path.Dir(name) + "/", Mode: 0o755, ModTime: time.Unix(0, 0)},
		{Typeflag: tar.TypeReg, Name: name, Mode: 0o755, Size: info.Size(), ModTime: time.Unix(0, 0)},
	} {
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
	}
	if _, err := io.Copy(archive, file); err != nil {
		return err
	}
	return archive.Close()
}
