// Package send delivers one message to Slack, Discord, Teams, ntfy, a mail server or a webhook. It must not know
// where messages come from, nor when to try again. Its errors never have a part of a URL or the text of an answer.
package send

import (
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"

	"waypoint/api/notifypb"
	"waypoint/errs"
	"waypoint/internal/outbound"
	"waypoint/internal/shorten"
)

// The services.
const (
	slack   = "slack"
	discord = "discord"
	teams   = "teams"
	ntfy    = "ntfy"
	email   = "email"
	webhook = "webhook"

	heartbeat = notifypb.ServiceHeartbeat
)

const urlForms = "use the https:// URL of a webhook or an ntfy topic, " +
	"or smtp://USER:PASSWORD@HOST?from=ADDRESS&to=ADDRESS"

// Endpoint is the checked URL of a target.
type Endpoint struct {
	Service string
	// WaitForAll holds a mail back if its server temporarily refuses a recipient. If it is false, the other
	// recipients get the mail.
	WaitForAll bool

	url   *url.URL
	reach outbound.Reach
	mail  mailOptions
}

// Parse checks a URL. A restricted URL must use TLS, a usual port and a public address. Errors are Invalid or
// PermissionDenied.
func Parse(text string, restricted bool) (*Endpoint, error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return nil, errs.New(errs.Invalid,
			"the URL is not valid: %s; percent-encode special characters in passwords", urlForms)
	}
	e := &Endpoint{url: u, reach: outbound.Private}
	if restricted {
		e.reach = outbound.Public
	}
	if service, scheme, named := strings.Cut(u.Scheme, "+"); named {
		e.Service = service
		u.Scheme = scheme
	} else {
		e.Service = serviceOf(u)
	}
	web := u.Scheme == "https" || u.Scheme == "http"
	switch {
	case e.Service == email && (u.Scheme == "smtp" || u.Scheme == "smtps"):
		e.mail, err = parseMail(u)
	case web && e.Service == ntfy:
		if _, topic := e.topic(); topic == "" {
			err = errs.New(errs.Invalid, "the URL has no topic: use https://ntfy.sh/TOPIC")
		}
	case web && slices.Contains([]string{slack, discord, teams, webhook, heartbeat}, e.Service): // Any path is valid.
	default:
		err = errs.New(errs.Invalid, "the scheme of the URL is not known: %s; "+
			"slack+, discord+, teams+, ntfy+, heartbeat+ or webhook+ before https:// chooses the format", urlForms)
	}
	if err == nil {
		err = e.checkHost()
	}
	if err != nil {
		return nil, err
	}
	return e, nil
}

func serviceOf(u *url.URL) string {
	host := "." + strings.ToLower(u.Hostname())
	in := func(domains ...string) bool {
		for _, domain := range domains {
			if strings.HasSuffix(host, "."+domain) {
				return true
			}
		}
		return false
	}
	switch {
	case u.Scheme == "smtp" || u.Scheme == "smtps":
		return email
	case in("hooks.slack.com", "hooks.slack-gov.com"):
		return slack
	case in("discord.com", "discordapp.com"):
		return discord
	case in("api.powerplatform.com", "logic.azure.com", "logic.azure.us", "webhook.office.com"):
		return teams
	case in("ntfy.sh"):
		return ntfy
	}
	return webhook
}

// checkHost refuses the hosts and ports that can be recognized as forbidden without DNS. The address of each
// connection is checked later too.
func (e *Endpoint) checkHost() error {
	if addr, err := netip.ParseAddr(e.url.Hostname()); err == nil {
		if err := e.reach.Check(addr); err != nil {
			return errs.New(errs.PermissionDenied, "%s", explain(err))
		}
	}
	if e.reach != outbound.Public {
		return nil
	}
	switch e.url.Scheme + ":" + e.port() {
	case "https:443", "smtps:465", "smtp:587":
		if !e.mail.plain {
			return nil
		}
	}
	return errs.New(errs.PermissionDenied,
		"only admins add targets without TLS, or with other ports than 443, 465 and 587")
}

func (e *Endpoint) port() string {
	if port := e.url.Port(); port != "" {
		return port
	}
	return map[string]string{"http": "80", "https": "443", "smtp": "587", "smtps": "465"}[e.url.Scheme]
}

// topic splits the path of an ntfy URL into the server's root and the topic.
func (e *Endpoint) topic() (root, topic string) {
	return path.Split(strings.TrimSuffix(e.url.Path, "/"))
}

// Host returns the host for display. It hides subdomains, because some services have their secret there.
func (e *Endpoint) Host() string {
	host := strings.TrimSuffix(e.url.Hostname(), ".")
	labels := strings.Split(host, ".")
	if _, err := netip.ParseAddr(host); err != nil && len(labels) > 2 {
		host = "*." + strings.Join(labels[len(labels)-2:], ".")
	}
	return shorten.Line(host, 100)
}

// Describe checks a URL as Parse does, and returns the parts of it that are not secret.
func Describe(url string, restricted bool) (service, host string, err error) {
	endpoint, err := Parse(url, restricted)
	if err != nil {
		return "", "", err
	}
	return endpoint.Service, endpoint.Host(), nil
}
