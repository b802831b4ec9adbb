package ui

import (
	"context"
	"crypto/rand"
	"net"
	"slices"
	"strings"
	"time"

	"waypoint/agent/edge/zone/check"
	"waypoint/api/hostnamepb"
	"waypoint/client/prepare"
	"waypoint/errs"
)

const (
	// dnsCheckEvery is how often an open page asks DNS, and dnsCheckLimit is how long it waits for the answers.
	dnsCheckEvery = 5 * time.Second
	dnsCheckLimit = 3 * time.Second
)

// domainCheck has what DNS has last told a page about the cluster's domain.
type domainCheck struct {
	domain  string
	at      time.Time
	records []check.Record
}

// refresh asks DNS again, unless the last answers are recent.
func (c *domainCheck) refresh(v *view, domain string) error {
	if c.domain == domain && v.now.Sub(c.at) < dnsCheckEvery {
		return nil
	}
	checker := check.Checker{Resolvers: check.SystemResolvers(), OnlyRecords: true, Dial: (&net.Dialer{}).DialContext}
	// The page asks before the records exist, and resolvers remember a missing name for up to hours.
	checker.Label = "check-" + strings.ToLower(rand.Text())
	if err := checker.Load(v.ctx, v.conn); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(v.ctx, dnsCheckLimit)
	defer cancel()
	c.records = checker.Run(ctx).Records
	c.domain = domain
	c.at = v.now
	return nil
}

// urlSettings fails for all users but admins.
func urlSettings(v *view) (*hostnamepb.Settings, error) {
	answer, err := hostnamepb.NewHostnameServiceClient(v.conn).GetSettings(v.ctx, &hostnamepb.GetSettingsRequest{})
	return answer.GetSettings(), err
}

func changeURLSettings(v *view, change *hostnamepb.Settings) error {
	_, err := hostnamepb.NewHostnameServiceClient(v.changes()).SetSettings(v.ctx, &hostnamepb.SetSettingsRequest{Settings: change})
	return err
}

func domainStep(v *view, settings *hostnamepb.Settings) (guideStep, error) {
	step := guideStep{ID: "domain", Title: "Domain"}
	if !settings.HasDomain() {
		step.Text = "Each site gets a subdomain of your domain, such as blog.apps.example.com."
		step.Links = []pageLink{{"Set the domain", "/start/domain"}}
		return step, nil
	}
	if err := v.dns.refresh(v, settings.GetDomain()); err != nil {
		return step, err
	}
	step.Links = []pageLink{{"Change the domain", "/start/domain"}}
	switch records := v.dns.records; {
	case len(records) == 0:
		step.Problem = `No server has an address for visitors: see "waypoint operator url check".`
	case records[0].State == check.Unknown:
		step.Text = "The cluster needs these records. The DNS lookup gave no result, so this page keeps checking."
		step.Records = records
	case slices.ContainsFunc(records, func(r check.Record) bool { return r.State != check.OK }):
		step.Text = "Create these records at your DNS provider. This page looks for them every few seconds."
		step.Records = records
	default:
		step.Done = true
		step.Text = "The subdomains of " + settings.GetDomain() + " point to this cluster."
	}
	return step, nil
}

func domainDialog(v *view) (*dialog, error) {
	settings, err := urlSettings(v)
	if err != nil {
		return nil, err
	}
	domain := entered(v, "domain", "")
	d := &dialog{
		Title: "Set the domain", Button: "Save the domain", Back: backToGuide(), Subject: settings.GetDomain(),
		Fields: []dialogField{{
			Name: "domain", Label: "Domain", Value: domain,
			Hint: "Such as apps.example.com. The cluster uses all of its subdomains. Sites can have other domains too.",
		}},
	}
	if settings.HasDomain() {
		d.warn("All subdomains of " + settings.GetDomain() + " stop working immediately. If a site stores its own address, as " +
			"WordPress does, you must change the address there too.")
	}
	passkeys, err := prepare.PasskeyWarning(v.ctx, v.conn, &hostnamepb.Settings{Off: new(true)})
	if err != nil {
		return nil, err
	}
	d.warn(passkeys)
	d.run = func() (string, error) {
		if !strings.Contains(domain, ".") {
			return "", errs.New(errs.Invalid, "enter a domain like apps.example.com")
		}
		if v.User.GetUiUrl() == "https://"+v.Host {
			return "", errs.New(errs.Conflict, "this page would lose its own address: change the domain in the UI at "+
				`a server's port 9702, or with "waypoint operator url -domain=DOMAIN"`)
		}
		return d.Back.Path, changeURLSettings(v, &hostnamepb.Settings{Domain: &domain, Off: new(false)})
	}
	return d, nil
}
