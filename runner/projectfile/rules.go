package projectfile

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"waypoint/api/hostnamepb"
	"waypoint/internal/hclfile"
	"waypoint/internal/htpasswd"
)

// rules returns the block's rules for requests. An htpasswd or allow that is set but empty is a mistake, because
// it would let everybody in.
func (b *urlBlock) rules() (*hostnamepb.Rules, hcl.Diagnostics) {
	rules := &hostnamepb.Rules{
		Allow:           b.Allow,
		Compress:        b.Compress,
		ErrorPage:       b.ErrorPage,
		MaintenancePage: b.MaintenancePage,

		SynchronousReads:       b.SynchronousReads != nil && *b.SynchronousReads,
		AsynchronousReads:      b.SynchronousReads != nil && !*b.SynchronousReads,
		AsynchronousWebsockets: b.SynchronousWebsockets != nil && !*b.SynchronousWebsockets,
	}
	diags := checkPage(b.ErrorPage, b.ErrorPageRange)
	diags = append(diags, checkPage(b.MaintenancePage, b.MaintenancePageRange)...)
	diags = append(diags, b.addLogin(rules)...)
	diags = append(diags, b.addConcurrency(rules)...)
	if b.Htpasswd != nil {
		rules.Htpasswd = *b.Htpasswd
		if len(rules.Htpasswd) > hostnamepb.MaxHtpasswd {
			diags = append(diags, hclfile.Invalid(b.HtpasswdRange, "Too many users",
				fmt.Sprintf("The lines may have at most %d KiB.", hostnamepb.MaxHtpasswd>>10)))
		} else if _, err := htpasswd.Parse(rules.Htpasswd); err != nil {
			advice := htpasswdAdvice(rules.Htpasswd, err)
			diags = append(diags, hclfile.Invalid(b.HtpasswdRange, "Invalid htpasswd", advice))
		}
	}
	diags = append(diags, b.checkRemovedGuards(rules)...)
	return rules, append(diags, checkNetworks(b.Allow, b.AllowRange)...)
}

// checkRemovedGuards checks the attribute "removed_guards".
func (b *urlBlock) checkRemovedGuards(rules *hostnamepb.Rules) (diags hcl.Diagnostics) {
	isSet := map[string]bool{"login": rules.GetLogin(), "htpasswd": b.Htpasswd != nil, "allow": b.Allow != nil}
	for _, guard := range b.RemovedGuards {
		has, isGuard := isSet[guard]
		switch {
		case !isGuard:
			diags = append(diags, hclfile.Invalid(b.Range, "Invalid removed_guards",
				fmt.Sprintf(`%q is no guard: list "login", "htpasswd" or "allow".`, guard)))
		case has:
			// A consent that stays in the file would cover the next removal too, which may be an accident.
			diags = append(diags, hclfile.Invalid(b.Range, "Invalid removed_guards",
				fmt.Sprintf("The app has %s, so take it out of removed_guards.", guard)))
		}
	}
	return diags
}

// addLogin adds the login to rules. Exceptions may stand beside "login = false", which a condition can yield.
func (b *urlBlock) addLogin(rules *hostnamepb.Rules) hcl.Diagnostics {
	if b.Login == nil && len(b.LoginExcept) > 0 {
		return hcl.Diagnostics{hclfile.Invalid(b.Range, "Missing login", "With login_except, set login to true or false.")}
	}
	if b.Login == nil && b.LoginOrigins != nil {
		return hcl.Diagnostics{hclfile.Invalid(b.Range, "Missing login", "With login_origins, set login to true or false.")}
	}
	if b.Login == nil || !*b.Login {
		return nil
	}
	rules.Login = true
	rules.LoginExcept = b.LoginExcept
	if err := rules.CheckLoginExcept(); err != nil {
		return hcl.Diagnostics{hclfile.Invalid(b.Range, "Invalid login_except", err.Error()+".")}
	}
	rules.CheckOrigin = b.LoginOrigins != nil
	rules.LoginOrigins = b.LoginOrigins
	if err := rules.CheckLoginOrigins(); err != nil {
		return hcl.Diagnostics{hclfile.Invalid(b.Range, "Invalid login_origins", err.Error()+".")}
	}
	return nil
}

// addConcurrency adds the attribute "concurrency" to rules.
func (b *urlBlock) addConcurrency(rules *hostnamepb.Rules) hcl.Diagnostics {
	if b.Concurrency == nil {
		return nil
	}
	if *b.Concurrency == "unlimited" {
		rules.UnlimitedConcurrency = true
		return nil
	}

	limit, err := strconv.ParseUint(*b.Concurrency, 10, 16)
	if err != nil || limit == 0 {
		return hcl.Diagnostics{hclfile.Invalid(b.ConcurrencyRange, "Invalid concurrency",
			`Set a number from 1 to 65535, or "unlimited". Without the attribute, the limit adapts to the app.`)}
	}
	rules.Concurrency = uint32(limit)
	return nil
}

// checkNetworks checks the value of an attribute "allow", which is nil if the attribute is not set.
func checkNetworks(allow []string, at hcl.Range) (diags hcl.Diagnostics) {
	if allow != nil && (len(allow) == 0 || len(allow) > hostnamepb.MaxNetworks) {
		return hcl.Diagnostics{hclfile.Invalid(at, "Invalid networks",
			fmt.Sprintf("List from 1 to %d networks. To allow all, leave it out or use null.",
				hostnamepb.MaxNetworks))}
	}
	for _, text := range allow {
		if _, err := hostnamepb.ParseNetwork(text); err != nil {
			diags = append(diags, hclfile.Invalid(at, "Invalid network", err.Error()+"."))
		}
	}
	return diags
}

func htpasswdAdvice(text string, err error) string {
	if text != "" && !strings.ContainsAny(text, ":\n") {
		return `This must be the content of the file, not its name: use file(".htpasswd").`
	}
	return strings.ToUpper(err.Error()[:1]) + err.Error()[1:] + "."
}

func checkPage(page string, at hcl.Range) hcl.Diagnostics {
	switch {
	case len(page) > hostnamepb.MaxPage:
		return hcl.Diagnostics{hclfile.Invalid(at, "Page too large",
			fmt.Sprintf("It has %d bytes and may have at most %d KiB. Load large images from another host.",
				len(page), hostnamepb.MaxPage>>10))}
	case page != "" && !strings.Contains(page, "<"):
		return hcl.Diagnostics{hclfile.Invalid(at, "Invalid page",
			`This must be HTML, not the name of a file: use file("page.html").`)}
	}
	return nil
}
