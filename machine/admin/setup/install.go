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
	set, err := source.For(h.System.Arch, h.System.Packaged)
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
	if _, err := h.Conn.Run(ctx, `rm -rf "$1" && mkdir -m 700 "$1" "$1/bin"`, stageDir); err != nil {
		return nil, fmt.Errorf("create %s: %w", stageDir, err)
	}
	for _, file := range files {
		if err := h.upload(ctx, file); err != nil {
			return nil, fmt.Errorf("copy %s: %w", file.Name, err)
		}
	}
	const script = showFunction + `
cd "$1"
if [ -f bin/waypoint.deb ]; then
	mv bin/waypoint.deb .
	dpkg-deb -x waypoint.deb package
	mv package/usr/bin/waypoint* bin
fi
build=$(bin/waypoint version -client -json)
echo "$build" | show build
for program in bin/*; do
	[ "$(sha256sum <"$program")" = "$(sha256sum 2>&1 <"$2/${program#bin/}")" ] || echo differs=yes
done 2>/dev/null`
	output, err := h.Conn.Run(ctx, script, stageDir, path.Dir(h.System.Program))
	if err != nil {
		return nil, fmt.Errorf("the programs do not run on its CPU, %s: %w; pass others with -from", h.System.Arch, err)
	}
	v := parseValues(output)
	build := &versionpb.Build{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(v.text("build")), build); err != nil {
		return nil, fmt.Errorf("read the version of the programs: %w", err)
	}
	h.staged.build, h.staged.current = build, !v.has("differs")
	return build, nil
}

func fullDisk(dir string, free, needed uint64) error {
	return errs.New(errs.Exhausted, "the disk is too full: %s has %s free, and needs %s; make room or enlarge the disk",
		dir, amount.Bytes(free), amount.Bytes(needed))
}

// upload puts a file into the stage. It sends nothing if the same file is installed.
func (h *Host) upload(ctx context.Context, file *programs.File) error {
	target := stageDir + "/bin/" + file.Name
	const reuse = `if [ -f "$1" ] && [ "$(sha256sum <"$1")" = "$3  -" ]; then cp "$1" "$2" && echo reused; fi`
	answer, err := h.Conn.Run(ctx, reuse, path.Join(path.Dir(h.System.Program), file.Name), target, file.Hash)
	if err != nil || answer == "reused" {
		return err
	}
	data, unpack := file.Data, "cat"
	if h.System.platform.has("gzip") {
		data, unpack = file.Gzip(), "gzip -dc"
	}
	const receive = `
part=$1.$$
$3 >"$part"
[ "$(wc -c <"$part")" -eq "$2" ] || { echo "the copy is incomplete" >&2; exit 1; }
chmod 755 "$part"
mv -f "$part" "$1"`
	_, err = h.Conn.Pipe(ctx, bytes.NewReader(data), receive, target, strconv.Itoa(len(file.Data)), unpack)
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
	h.System.Release = h.staged.build.GetRelease()
	h.staged.current = true
	return nil
}

func (h *Host) installPackage(ctx context.Context) error {
	// SYSTEMD_OFFLINE makes systemctl ignore the restarts that the package asks for.
	const script = packageFunctions + `
selection=$(dpkg --get-selections waypoint 2>/dev/null)
logged env SYSTEMD_OFFLINE=1 dpkg --force-confold --force-confmiss --install "$1/waypoint.deb"
case $selection in *hold) echo "$selection" | dpkg --set-selections ;; esac
systemctl daemon-reload`
	if _, err := h.Conn.Run(ctx, script, stageDir); err != nil {
		return err
	}
	h.System.Program, h.System.Packaged = "/usr/bin/waypoint", true
	return nil
}

// installFiles does what scripts/install does, but for the pages of the manual.
func (h *Host) installFiles(ctx context.Context) error {
	const script = fileFunctions + `
mkdir -p /usr/local/bin
for program in "$1"/bin/waypoint-* "$1/bin/waypoint"; do
	target=/usr/local/bin/${program##*/}
	cp "$program" "$target.$$"
	chmod 755 "$target.$$"
	sync "$target.$$"
	mv -f "$target.$$" "$target"
done
/usr/local/bin/waypoint help -man=/usr/local/share/man/man1
shift
while [ $# -gt 0 ]; do
	write 644 root "/usr/local/share/$1" "$2"
	shift 2
done`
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
	if _, err := h.Conn.Run(ctx, script, args...); err != nil {
		return err
	}
	h.System.Program, h.System.Packaged = localProgram, false
	return h.installUnits(ctx, true)
}

// installUnits gives the machine the units, and the users and configuration files that it lacks. It keeps a unit that
// the machine has, unless replace is set.
func (h *Host) installUnits(ctx context.Context, replace bool) error {
	const script = fileFunctions + `
replace=$1
if $replace || ! id waypoint >/dev/null 2>&1 || ! id waypoint-runner >/dev/null 2>&1; then
	write 644 root /usr/local/lib/sysusers.d/waypoint.conf "$2"
	systemd-sysusers /usr/local/lib/sysusers.d/waypoint.conf
fi
[ -e /etc/waypoint/server.hcl ] || write 640 waypoint /etc/waypoint/server.hcl "$3"
[ -e /etc/waypoint/runner.hcl ] || write 640 waypoint-runner /etc/waypoint/runner.hcl "$4"
shift 4
while [ $# -gt 0 ]; do
	if $replace || ! systemctl cat "$1" >/dev/null 2>&1; then write 644 root "/usr/local/lib/systemd/system/$1" "$2"; fi
	shift 2
done
systemctl daemon-reload`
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
	_, err = h.Conn.Run(ctx, script, args...)
	return err
}

// packageFunctions run APT and dpkg. Their output goes to a file, so that they finish even if the connection breaks.
const packageFunctions = `
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
log=/var/log/waypoint-setup.log
# logged COMMAND... waits for up to 10 minutes while another process has the lock, as on a machine's first boot.
logged() {
	tries=0
	until "$@" </dev/null >"$log.$$" 2>&1; do
		tries=$((tries + 1))
		if [ $tries -ge 300 ] || ! grep -Eq 'Could not get lock|locked by another process' "$log.$$"; then
			mv -f "$log.$$" "$log"
			tail -n 8 "$log" >&2
			echo "The whole output is in $log." >&2
			return 1
		fi
		sleep 2
	done
	mv -f "$log.$$" "$log"
}
`

// installPackages installs packages of the distribution, and leaves out optional ones that it lacks. It also finishes
// an installation that was interrupted.
func (h *Host) installPackages(ctx context.Context, names []string) error {
	const script = packageFunctions + `
# What these two leave undone, the installation repairs or reports.
logged dpkg --force-confold --configure -a 2>/dev/null || true
logged apt-get update 2>/dev/null || true
optional=$1
shift
for name do
	shift
	case " $optional " in *" $name "*) apt-cache show "$name" 2>/dev/null | grep -q '^Package:' || continue ;; esac
	set -- "$@" "$name"
done
logged apt-get install --yes --fix-broken --no-remove -o Dpkg::Options::=--force-confold "$@"`
	args := append([]string{strings.Join(optionalPackages(), " ")}, names...)
	if _, err := h.Conn.Run(ctx, script, args...); err != nil {
		return fmt.Errorf("install packages: %w", err)
	}
	return nil
}
