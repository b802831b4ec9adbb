package projectfile

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// addressedApp returns the app whose URL or host is the value of the variable, or "".
func (b *variableBlock) addressedApp() string { return CanonicalName(cmp.Or(b.URLOf, b.HostOf)) }

// checkAddress returns an error if "url_of" or "host_of" does not fit the other attributes, or the apps of the file.
func (b *variableBlock) checkAddress(apps []string) error {
	hasOtherSource := b.Default != nil || b.Generate != "" || b.Command != nil
	if hasOtherSource || (b.URLOf != "" && b.HostOf != "") {
		return errors.New(`set only one of "default", "generate", "command", "url_of" and "host_of"`)
	}
	if !slices.Contains(apps, b.addressedApp()) {
		return fmt.Errorf("the file has no app %q; its apps: %s", b.addressedApp(), strings.Join(apps, ", "))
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
	isWanted := map[string]bool{}
	for _, block := range root.Variables {
		if block.addressedApp() == "" {
			continue
		}
		if err := block.checkAddress(apps); err != nil {
			diags = append(diags, block.invalid("Invalid variable", err))
		} else if texts[block.Name] == "" {
			open = append(open, block)
			isWanted[block.addressedApp()] = true
		}
	}
	if diags.HasErrors() || len(open) == 0 {
		return diags
	}
	// Apps get their names in the order of the file, as they would at their first deployment.
	wanted := slices.DeleteFunc(slices.Clone(apps), func(app string) bool { return !isWanted[app] })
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
		text, isKnown := urls[block.addressedApp()]
		if !isKnown {
			text = "http://" + block.addressedApp() + ".localhost"
			l.project.Deferred = append(l.project.Deferred, block.Name)
		}
		texts[block.Name] = strings.TrimSuffix(text, "/")
		if parsed, err := url.Parse(text); err == nil && block.HostOf != "" {
			texts[block.Name] = parsed.Hostname()
		}
	}
	return nil
}
