package compose

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// HostData describes the directories of the machine in which services keep data. The keys are absolute paths.
type HostData struct {
	// Bound has the directories that could be volumes, each with the services that mount it.
	Bound map[string][]string
	// Volumes has the names of the volumes that take the place of Options.ToVolumes.
	Volumes map[string]string
}

// hostBind is a mount of an absolute path.
type hostBind struct {
	service, source string
	readOnly        bool
}

// systemPath matches the paths that a service mounts to see the machine, or to talk to its programs.
var systemPath = regexp.MustCompile(`^/(home|media|mnt|root|var|var/lib)?$|` +
	`^/(bin|boot|dev|etc|lib|lib64|proc|run|sbin|sys|tmp|usr|var/(log|run|tmp|lib/(docker|containerd|kubelet)))(/|$)`)

// moveToVolume notes the bind of an absolute path. If the user has chosen that path, it mounts a volume instead.
func (s *service) moveToVolume(st *storage, v types.ServiceVolumeConfig) (moved bool) {
	source := path.Clean(v.Source)
	if slices.Contains(s.options.ToVolumes, source) {
		st.volumes = append(st.volumes, mountText(s.hostVolume(source), v))
		return true
	}
	if !systemPath.MatchString(source) {
		s.hostBinds = append(s.hostBinds, hostBind{s.config.Name, source, v.ReadOnly})
	}
	return false
}

// pathOfWords matches the paths that stay distinct when their slashes become hyphens.
var pathOfWords = regexp.MustCompile(`^(/[a-z0-9]+)+$`)

// hostVolume returns the name of the volume for a directory, such as "host-srv-files" for /srv/files.
func (t *translator) hostVolume(dir string) string {
	const maxLength = 40
	name := "host" + notWord.ReplaceAllString(dir, "-")
	_, isTaken := t.project.Volumes[name]
	if pathOfWords.MatchString(dir) && len(name) <= maxLength && !isTaken {
		return name
	}
	sum := sha256.Sum256([]byte(dir))
	return fmt.Sprintf("%s.%x", name[:min(len(name), maxLength)], sum[:4])
}

// writeHostVolumes writes the blocks for Options.ToVolumes. The apps must have been translated.
func (t *translator) writeHostVolumes(w *writer) HostData {
	volumes := map[string]string{}
	for _, dir := range t.options.ToVolumes {
		volumes[dir] = t.hostVolume(dir)
		w.at = t.files.search(dir)
		w.block("volume "+quote(volumes[dir]), func() { w.text("moved_from", dir) })
	}
	return HostData{Bound: dataDirectories(t.hostBinds), Volumes: volumes}
}

// dataDirectories returns HostData.Bound. It leaves out directories that overlap, whose volumes would share no files.
func dataDirectories(binds []hostBind) map[string][]string {
	services := map[string][]string{}
	isWritten := map[string]bool{}
	for _, b := range binds {
		services[b.source] = append(services[b.source], b.service)
		isWritten[b.source] = isWritten[b.source] || !b.readOnly
	}
	maps.DeleteFunc(services, func(dir string, _ []string) bool {
		overlaps := func(b hostBind) bool {
			return strings.HasPrefix(b.source, dir+"/") || strings.HasPrefix(dir, b.source+"/")
		}
		return !isWritten[dir] || seemsFile(dir) || slices.ContainsFunc(binds, overlaps)
	})
	return services
}

// seemsFile reports whether a path is no directory. For a path that only another machine has, the name must tell.
func seemsFile(name string) bool {
	if info, err := os.Stat(name); err == nil {
		return !info.IsDir()
	}
	suffix := path.Ext(name)
	return (suffix != "" && suffix != ".d") || strings.HasSuffix(name, "file") // such as Caddyfile
}
