package projectfile

import (
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"waypoint/api/configpb"
	"waypoint/internal/hclfile"
)

// reloadPrefix is the prefix of the enum values in the API.
const reloadPrefix = "RELOAD_"

// ReloadNames returns the values of "reload", the default first.
func ReloadNames() []string { return []string{"restart", "signal", "next-start"} }

// ParseReload converts one of ReloadNames. An unknown or empty name is
// RELOAD_UNSPECIFIED, which means the default.
func ParseReload(name string) configpb.Reload {
	value := reloadPrefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
	return configpb.Reload(configpb.Reload_value[value])
}

// ReloadName is the inverse of ParseReload.
func ReloadName(reload configpb.Reload) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(reload.String(), reloadPrefix), "_", "-"))
}

// applyPolicy sets the policy from the first of the config blocks that has one.
func (a *App) applyPolicy(blocks ...*configBlock) hcl.Diagnostics {
	for _, block := range blocks {
		if block == nil {
			continue
		}
		if block.FileChangeSignal != "" && block.Reload == "" {
			block.Reload = "signal"
			block.Signal = block.FileChangeSignal
			block.SignalRange = block.FileChangeSignalRange
		}
		if block.Reload == "" && block.Signal == "" && block.MaxUnavailable == "" {
			continue
		}
		a.Policy = &Policy{Reload: block.Reload, Signal: block.Signal, MaxUnavailable: block.MaxUnavailable}
		if block.Reload != "" && !slices.Contains(ReloadNames(), block.Reload) {
			names := strings.Join(ReloadNames(), ", ")
			return hcl.Diagnostics{hclfile.Invalid(block.ReloadRange, "Unknown reload",
				`"reload" must be one of `+names+", not "+strconv.Quote(block.Reload)+".")}
		}
		return checkPolicy(block)
	}
	return nil
}

// refusePolicy reports the attributes of a policy in a config block that belongs to a workspace.
func refusePolicy(block *configBlock) hcl.Diagnostics {
	if block == nil {
		return nil
	}
	var diags hcl.Diagnostics
	for _, at := range []hcl.Range{block.ReloadRange, block.SignalRange, block.MaxUnavailableRange} {
		if !at.Empty() {
			diags = append(diags, hclfile.Invalid(at, "Policy in a workspace",
				"An app has the same policy in all workspaces. "+
					"Move reload, signal and max_unavailable to the config block of the app."))
		}
	}
	return diags
}

// warnOfSignal notes a file_change_signal in a config block that belongs to a workspace. Unlike the other attributes of
// a policy, it is no error there, because earlier releases have accepted it.
func (l *loader) warnOfSignal(block *configBlock) {
	if block.FileChangeSignalRange.Empty() {
		return
	}
	warning := mistakeAt(block.FileChangeSignalRange, l.dir, "file_change_signal has no effect in a workspace, because "+
		"an app has the same policy in all workspaces. Move it to the config block of the app.")
	// A block at the top level is evaluated once for each app.
	if !slices.Contains(l.project.Warnings, warning) {
		l.project.Warnings = append(l.project.Warnings, warning)
	}
}
