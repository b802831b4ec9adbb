package setup

import (
	"context"
	"fmt"
	"path"
	"strings"
)

// providerDir has the files for the DNS provider that a new server gets from another one. Files elsewhere are not
// copied, so that one machine's configuration cannot write to any place on another machine.
const providerDir = "/etc/waypoint/dns"

// providerModel returns a server whose configuration names a DNS provider, or nil.
func (s *survey) providerModel() *facts {
	return find(s.all(), func(f *facts) bool { return f.Node != nil && f.serverConfig.values["dns_provider"] != "" })
}

// providerSettings returns the settings for the DNS provider, which a new server needs as soon as it leads.
func providerSettings(s *survey) (settings []setting) {
	if model := s.providerModel(); model != nil {
		for _, name := range []string{"dns_provider", "dns_token", "dns_names"} {
			settings = append(settings, setting{name, model.serverConfig.values[name]})
		}
	}
	return settings
}

// copyProviderFiles gives a new server the script and the token's file that providerSettings names.
func copyProviderFiles(ctx context.Context, s *Setup, m *Machine) error {
	model := s.survey.providerModel()
	if model == nil {
		return nil
	}
	for _, file := range []struct{ setting, prefix, mode string }{{"dns_provider", "", "750"}, {"dns_token", "@", "640"}} {
		name, hasPrefix := strings.CutPrefix(m.serverSetting(file.setting), file.prefix)
		if !hasPrefix || !path.IsAbs(name) {
			continue
		}
		var text string
		if name == path.Join(providerDir, path.Base(name)) {
			var err error
			if text, err = s.links[model].Run(ctx, "read-text.sh", name); err != nil {
				return fmt.Errorf("read %s on %s: %w", name, model.Name, err)
			}
		}
		if err := s.run(ctx, m.facts, "set up "+file.setting, "provide-file.sh", name, file.mode, text); err != nil {
			return err
		}
	}
	return nil
}
