package docker

import (
	"path/filepath"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Confine implements plugin.Confinable.
func (b *Body) Confine(app plugin.App) error {
	p := app.Preview
	// If the servers have only loopback addresses, an app may get the machine's network, in which even the contained
	// capabilities reach the machine.
	b.ProjectNetwork = b.ProjectNetwork || len(b.Networks)+len(b.tuning().CapAdd) > 0
	plugin.LeaveOut(p, "networks", &b.Networks)
	plugin.LeaveOut(p, "labels", &b.Labels) // A proxy such as Traefik would send it the requests for production.
	if t := b.tuning(); slices.ContainsFunc(t.CapAdd, reachesMachine) {
		p.Warn("goes without the capabilities that need an allowance")
		t.CapAdd = slices.DeleteFunc(t.CapAdd, reachesMachine)
	}
	if b.Machine != nil {
		for _, power := range (&Body{Machine: b.Machine}).Demands(app).Powers {
			p.Warn("goes without " + power.Setting)
		}
		b.Machine = &Access{Standalone: b.Machine.isStandalone(), NetworkOf: b.Machine.NetworkOf}
	}
	for _, text := range b.ExternalVolumes {
		name, rest, _ := strings.Cut(text, ":")
		p.Warn("gets an empty volume of its own instead of the external volume " + name)
		b.Volumes = append(b.Volumes, "external-"+name+":"+rest)
	}
	b.ExternalVolumes = nil
	binds := b.Binds
	b.Binds = nil
	for _, text := range binds {
		if err := b.addConfinedBind(app, text); err != nil {
			return err
		}
	}
	return nil
}

// addConfinedBind adds what a preview gets for an entry of Binds. It never writes to the files of a machine, and reads
// only those of its repository.
func (b *Body) addConfinedBind(app plugin.App, text string) error {
	m, err := parseMount("binds", text)
	if err != nil {
		return err
	}
	path := m.Source
	if !filepath.IsAbs(path) {
		path = filepath.Join(app.Dir, path)
	}
	relative := projectBinds(app, app.Preview.ProjectDir, []string{text})
	isOwn := app.ConfinePath(&path) == nil && len(relative) > 0
	isSocket := exposesEngine(app, path) || strings.HasSuffix(path, ".sock")
	switch {
	case isSocket, !isOwn && (m.ReadOnly || !isDirectory(path)):
		app.Preview.Warn("goes without the bind of " + m.Source)
	case !isOwn:
		app.Preview.Warn("gets an empty volume of its own instead of the directory " + m.Source)
		b.Volumes = append(b.Volumes, "bind-"+shortHash(filepath.Clean(m.Source))+":"+m.Target)
	case app.Temporary || m.ReadOnly: // The platform copies the files of a temporary directory.
		b.Binds = append(b.Binds, text)
	case relative[0].canBeVolume(): // Other workspaces may have been deployed from the user's directory too.
		app.Preview.Warn("gets a volume of its own instead of the directory " + m.Source)
		b.Volumes = append(b.Volumes, directoryVolume(relative[0].path)+":"+m.Target)
	default:
		app.Preview.Warn("can only read " + m.Source)
		b.Binds = append(b.Binds, m.Source+":"+m.Target+":ro")
	}
	return nil
}

// previewSource is chooseSource for a preview, which never takes over a volume that has the name in its project file.
func (l *locator) previewSource(name string) (string, error) {
	own := ownName(l.req.App, name)
	existing, exists := l.Volumes[own]
	isOtherUser := func(s *engine.Service) bool { return s.UsesVolume(own) && !l.isOfWorkspace(s.Spec.Labels) }
	if (exists && !l.isOfWorkspace(existing.Labels)) || slices.ContainsFunc(l.services, isOtherUser) {
		return "", errs.New(errs.Conflict, "volume %s does not belong to this preview: give %s another name", own, name)
	}
	return own, nil
}
