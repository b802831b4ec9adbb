package projectfile

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"waypoint/api/deploymentpb"
)

// address returns the "APP" or "APP:PORT" whose URL or host is the value of the variable, or "".
func (b *variableBlock) address() string { return CanonicalName(cmp.Or(b.URLOf, b.HostOf)) }

// appOf returns the app of an address.
func appOf(address string) string {
	app, _ := deploymentpb.SplitAppPort(address)
	return app
}

// checkAddress returns an error if "url_of" or "host_of" does not fit the other attributes, or the apps of the file.
func (b *variableBlock) checkAddress(apps []string) error {
	hasOtherSource := b.Default != nil || b.Generate != "" || b.Command != nil
	if hasOtherSource || (b.URLOf != "" && b.HostOf != "") {
		return errors.New(`set only one of "default", "generate", "command", "url_of" and "host_of"`)
	}
	if app := appOf(b.address()); !slices.Contains(apps, app) {
		return fmt.Errorf("the file has no app %q; its apps: %s", app, strings.Join(apps, ", "))
	}
	return nil
}

// provideURLs adds the values of variables with "url_of" or "host_of" to texts, unless another source has given them
// one. Without a Provider, they get examples.
func (l *loader) provideURLs(root *rootBlock, texts map[string]string) hcl.Diagnostics {
	var apps []string
	for _, header := range root.Apps {
		apps = append(apps, CanonicalName(header.Name))
	}
	var diags hcl.Diagnostics
	var open []variableBlock
	var wanted []string
	for _, block := range root.Variables {
		if block.address() == "" {
			continue
		}
		if err := block.checkAddress(apps); err != nil {
			diags = append(diags, block.invalid("Invalid variable", err))
		} else if texts[block.Name] == "" {
			open = append(open, block)
			wanted = append(wanted, block.address())
		}
	}
	if diags.HasErrors() || len(open) == 0 {
		return diags
	}
	// Apps get their names in the order of the file, as they would at their first deployment.
	slices.SortFunc(wanted, func(a, b string) int {
		return cmp.Or(slices.Index(apps, appOf(a))-slices.Index(apps, appOf(b)), strings.Compare(a, b))
	})
	wanted = slices.Compact(wanted)
	var urls map[string]string
	if l.options.Provider != nil {
		var err error
		urls, err = l.options.Provider.URLs(apps, wanted)
		if err != nil {
			return hcl.Diagnostics{open[0].invalid("Cannot get the URL of an app", err)}
		}
		l.project.URLs = urls
	}
	for _, block := range open {
		text, isKnown := urls[block.address()]
		if !isKnown {
			text = "http://" + strings.ReplaceAll(block.address(), ":", "-") + ".localhost"
			l.project.Deferred = append(l.project.Deferred, block.Name)
		}
		texts[block.Name] = strings.TrimSuffix(text, "/")
		if parsed, err := url.Parse(text); err == nil && block.HostOf != "" {
			texts[block.Name] = parsed.Hostname()
		}
	}
	return nil
}

// checkAddressedPorts reports the variables for the URL of a port that the app does not declare.
func checkAddressedPorts(project *Project, variables []variableBlock) (diags hcl.Diagnostics) {
	for _, block := range variables {
		name, port := deploymentpb.SplitAppPort(block.address())
		app := project.App(name)
		if port == 0 || app == nil || app.Service.GetWorker() || slices.Contains(app.Service.GetExtraPorts(), port) {
			continue
		}
		diags = append(diags, block.invalid("Invalid variable", fmt.Errorf(
			`the "extra_ports" of app %q lack %d: add it there, or write %[1]q for the main port`, name, port)))
	}
	return diags
}
