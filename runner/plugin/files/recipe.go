package files

import (
	"cmp"
	"context"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
	"waypoint/runner/plugin/registry"
)

const defaultWorkdir = "/app"

// recipe is a body that has been checked, with its defaults and what the files on disk say.
type recipe struct {
	*Body
	app      plugin.App
	source   string // absolute path of the program or folder
	program  string // the program's name in the image; empty for a folder
	platform v1.Platform
	engine   registry.SettingsReader
}

func newRecipe(body *Body, app plugin.App) (*recipe, error) {
	r := &recipe{Body: body, app: app, source: body.Path}
	if err := body.Check(&plugin.CheckRequest{App: app}); err != nil {
		return nil, err
	}
	r.Workdir = path.Clean(cmp.Or(r.Workdir, defaultWorkdir))
	_, arch, _ := strings.Cut(r.Platform, "/")
	r.platform = v1.Platform{OS: "linux", Architecture: cmp.Or(arch, runtime.GOARCH)}
	if !filepath.IsAbs(r.source) {
		r.source = filepath.Join(app.Dir, r.source)
	}
	source, err := filepath.EvalSymlinks(r.source)
	if err != nil {
		return nil, errs.New(errs.Invalid, `use "files": find path: %w; build it first, for example with a hook`, err)
	}
	info, err := os.Stat(source)
	if err != nil {
		return nil, errs.New(errs.Invalid, `use "files": read path: %w`, err)
	}
	switch {
	case info.Mode().IsRegular():
		r.program = filepath.Base(r.source)
	case !info.IsDir():
		return nil, errs.New(errs.Invalid, `use "files": %s is neither a file nor a folder`, r.source)
	}
	r.source = source
	if r.program != "" {
		err = checkProgram(r.source, r.platform, r.Base != "")
	}
	return r, err
}

// Check implements plugin.Checker.
func (b *Body) Check(req *plugin.CheckRequest) error {
	if b.Workdir != "" && !path.IsAbs(b.Workdir) {
		return errs.New(errs.Invalid,
			`use "files": workdir must be an absolute path in the image, such as %q, not %q`,
			defaultWorkdir, b.Workdir)
	}
	system, arch, _ := strings.Cut(b.Platform, "/")
	validPlatform := system == "linux" && arch != "" && !strings.Contains(arch, "/")
	if b.Platform != "" && !validPlatform {
		return errs.New(errs.Invalid, `use "files": platform must be like "linux/amd64" or "linux/arm64", not %q`,
			b.Platform)
	}
	user, _, _ := strings.Cut(b.User, ":")
	hasNoBase := b.Base == "" && req.Knows("base")
	if hasNoBase && user != "" {
		if _, err := strconv.ParseUint(user, 10, 32); err != nil {
			return errs.New(errs.Invalid, `use "files": without a base there are no users with names: `+
				`set user to a number, such as "65532", not %q`, b.User)
		}
	}
	if b.Base != "" {
		if err := registry.CheckName("files", b.Base); err != nil {
			return err
		}
	}
	_, err := newName(b, req.App)
	return err
}

// Produces implements plugin.Producer.
func (*Body) Produces(*plugin.CheckRequest) plugin.ArtifactKind { return plugin.ImageArtifact }

// build makes the image. Its layers are files in dir.
func (r *recipe) build(ctx context.Context, dir string, archives store) (v1.Image, error) {
	base, err := r.base(ctx, dir, archives)
	if err != nil {
		return nil, err
	}
	settings, err := r.settings(base)
	if err != nil {
		return nil, err
	}
	parents, err := parentsIn(base, r.Workdir)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read image %s: %w", r.Base, err)
	}
	added, err := image.FileLayer(filepath.Join(dir, "files"), func(w io.Writer) error {
		return write(ctx, w, r, parents)
	})
	if err != nil {
		return nil, errs.New(errs.Invalid, "add %s to the image: %w", r.source, err)
	}
	return image.Append(base, added, "waypoint: add files", settings)
}

// base returns the image that the files are added to. Layers that the previous build has are not
// downloaded again.
func (r *recipe) base(ctx context.Context, dir string, archives store) (v1.Image, error) {
	if r.Base == "" {
		return image.Scratch(r.platform.OS, r.platform.Architecture)
	}
	found, err := registry.Image(ctx, r.engine, "files", r.Base, r.platform)
	if err != nil {
		return nil, err
	}
	base, err := image.Copy(found, dir, archives.newest(dir))
	if err != nil {
		return nil, errs.New(errs.Unavailable, "download image %s: %w", r.Base, err)
	}
	return base, nil
}

// settings returns what the image's containers are started with, where it differs from the base.
func (r *recipe) settings(base v1.Image) (map[string]any, error) {
	config, err := base.ConfigFile()
	if err != nil {
		return nil, err
	}
	inBase := config.Config
	labels := map[string]string{}
	maps.Copy(labels, inBase.Labels)
	labels[image.BuildLabel] = image.BuildID(r.app)
	settings := map[string]any{"WorkingDir": r.Workdir, "Labels": labels, "Env": environ(inBase.Env, r.Env)}
	if r.User != "" {
		settings["User"] = r.User
	}
	command := r.Command
	if len(command) == 0 && r.program != "" {
		command = []string{path.Join(r.Workdir, r.program)}
	}
	switch {
	case len(command) > 0:
		settings["Entrypoint"] = nil
		settings["Cmd"] = command
	case len(inBase.Entrypoint)+len(inBase.Cmd) == 0:
		return nil, errs.New(errs.Invalid, `use "files": set command: a folder does not say what to start`)
	}
	return settings, nil
}

// environ returns the variables of the base with others added or replaced.
func environ(inBase []string, add map[string]string) []string {
	env := slices.DeleteFunc(slices.Clone(inBase), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		_, replaced := add[name]
		return replaced
	})
	for _, name := range slices.Sorted(maps.Keys(add)) {
		env = append(env, name+"="+add[name])
	}
	return env
}
