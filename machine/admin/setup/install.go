package setup

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/examples"
	"waypoint/internal/amount"
	"waypoint/machine/admin/programs"
	"waypoint/machine/admin/scripts"
	"waypoint/scripts/packaging"
)

const (
	localProgram = "/usr/local/bin/waypoint"
	// roomForPrograms is the free space in bytes for the programs, their temporary copy, and a package.
	roomForPrograms = 512 << 20
)

// staged describes the programs in stageDir.
type staged struct {
	build   *versionpb.Build
	current bool // the installed programs are the same
	// asPackage is true if dpkg is to install them. A machine with programs in /usr/local keeps them there, because
	// those would hide the package's.
	asPackage bool
}

// Stage copies the programs for the machine's CPU to a temporary directory, and checks that they run there.
func (h *Host) Stage(ctx context.Context, source *programs.Source) (*versionpb.Build, error) {
	set, err := source.For(ctx, h.System.Arch, h.System.Packaged)
	if err != nil {
		return nil, err
	}
	files := set.Programs
	if set.Package != nil {
		files = []*programs.File{set.Package}
	}
	switch system := h.System.platform; {
	case set.Package != nil && !system.has("dpkg"):
		return nil, errs.New(errs.Invalid,
			"%s cannot install a Debian package: pass the archive with -from", system.name)
	case system.freeForPrograms < roomForPrograms:
		return nil, fullDisk("/usr/local", system.freeForPrograms, roomForPrograms)
	}
	h.staged = &staged{asPackage: set.Package != nil && h.System.Program != localProgram}
	if _, err := h.Run(ctx, "create-stage.sh", stageDir); err != nil {
		return nil, fmt.Errorf("create %s: %w", stageDir, err)
	}
	for _, file := range files {
		if err := h.upload(ctx, file); err != nil {
			return nil, fmt.Errorf("copy %s: %w", file.Name, err)
		}
	}
	output, err := h.Run(ctx, "inspect-stage.sh", stageDir, path.Dir(h.System.Program))
	if err != nil {
		return nil, fmt.Errorf("the programs do not run on its CPU, %s: %w; pass others with -from", h.System.Arch, err)
	}
	v := parseValues(output)
	build, err := parseBuild(v.text("build"))
	if err != nil {
		return nil, err
	}
	h.staged.build, h.staged.current = build, !v.has("differs")
	return build, nil
}

// parseBuild reads what "waypoint version -client -json" prints.
func parseBuild(text string) (*versionpb.Build, error) {
	build := &versionpb.Build{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(text), build); err != nil {
		return nil, fmt.Errorf("read the version of the programs: %w", err)
	}
	return build, nil
}

func fullDisk(dir string, free, needed uint64) error {
	return errs.New(errs.Exhausted, "the disk is too full: %s has %s free, and needs %s; make room or enlarge the disk",
		dir, amount.Bytes(free), amount.Bytes(needed))
}

// upload puts a file into the stage. It sends nothing if the same file is installed.
func (h *Host) upload(ctx context.Context, file *programs.File) error {
	target := stageDir + "/bin/" + file.Name
	answer, err := h.Run(ctx, "reuse-program.sh", path.Join(path.Dir(h.System.Program), file.Name), target, file.Hash)
	if err != nil || answer == "reused" {
		return err
	}
	data, unpack := file.Data, "cat"
	if h.System.platform.has("gzip") {
		data, unpack = file.Gzip(), "gzip -dc"
	}
	_, err = h.Shell.Pipe(ctx, bytes.NewReader(data), scripts.Text("receive-program.sh"),
		target, strconv.Itoa(len(file.Data)), unpack)
	return err
}

// Current reports whether the installed programs are those that Stage has copied.
func (h *Host) Current() bool { return h.staged != nil && h.staged.current }

// Install installs the programs that Stage has copied, with their units, users and man pages. It keeps the
// configuration, and neither starts nor restarts anything.
func (h *Host) Install(ctx context.Context) error {
	if h.staged == nil || h.staged.build == nil {
		return errs.New(errs.Internal, "install the programs: they were not copied to the machine")
	}
	var err error
	if h.staged.asPackage {
		err = h.installPackage(ctx)
	} else {
		err = h.installFiles(ctx)
	}
	if err != nil {
		return fmt.Errorf("install Waypoint: %w", err)
	}
	h.System.Build = h.staged.build
	h.staged.current = true
	return nil
}

func (h *Host) installPackage(ctx context.Context) error {
	if _, err := h.Run(ctx, "install-deb.sh", stageDir); err != nil {
		return err
	}
	h.System.Program, h.System.Packaged = "/usr/bin/waypoint", true
	return nil
}

// installFiles does what scripts/install does, but for the pages of the manual.
func (h *Host) installFiles(ctx context.Context) error {
	args := []string{stageDir}
	for _, file := range [][2]string{
		{"waypoint-entrypoint.1", "man/man1/waypoint-entrypoint.1"},
		{"waypoint-member.1", "man/man1/waypoint-member.1"},
		{"completions/waypoint.bash", "bash-completion/completions/waypoint"},
		{"completions/waypoint.fish", "fish/vendor_completions.d/waypoint.fish"},
		{"completions/waypoint.zsh", "zsh/site-functions/_waypoint"},
	} {
		data, err := packaging.Files.ReadFile(file[0])
		if err != nil {
			return err
		}
		args = append(args, file[1], string(data))
	}
	if _, err := h.Run(ctx, "install-files.sh", args...); err != nil {
		return err
	}
	h.System.Program, h.System.Packaged = localProgram, false
	return h.installUnits(ctx, true)
}

// installUnits gives the machine the units, and the users and configuration files that it lacks. It keeps a unit that
// the machine has, unless replace is set.
func (h *Host) installUnits(ctx context.Context, replace bool) error {
	args := []string{
		strconv.FormatBool(replace), shipped("waypoint.sysusers"), shipped("server.hcl"), shipped("runner.hcl"),
	}
	units, err := fs.Glob(examples.Systemd, "systemd/*.service")
	if err != nil {
		return err
	}
	for _, unit := range units {
		name := path.Base(unit)
		args = append(args, name, strings.ReplaceAll(shipped(name), localProgram, h.System.Program))
	}
	_, err = h.Run(ctx, "install-units.sh", args...)
	return err
}

// installPackages installs packages of the distribution, and leaves out optional ones that it lacks. It also finishes
// an installation that was interrupted.
func (h *Host) installPackages(ctx context.Context, names []string) error {
	args := append([]string{strings.Join(optionalPackages(), " ")}, names...)
	if _, err := h.Run(ctx, "install-packages.sh", args...); err != nil {
		return fmt.Errorf("install packages: %w", err)
	}
	return nil
}
