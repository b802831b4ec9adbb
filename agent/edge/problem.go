package edge

import (
	"cmp"
	"fmt"
	"html"
	"net/http"
	"net/netip"
	"strings"
	"time"
)

// problem is why the edge answers a request itself. Anybody can read it, so it says
// nothing about the cluster that the cluster's URLs do not already show.
type problem struct {
	status int
	title  string
	// heading replaces the title in browsers, if that has words for developers.
	heading string
	text    string // what a visitor can do
	// hint is for developers, and may name a command. Browsers do not get it, because a site's customers read their page.
	hint  string
	login string // the URL at which browsers can log in, if any
	// loginInNewTab keeps the page open, so that the browser can repeat its request.
	loginInNewTab bool
	reason        string // the reason in metrics and access logs; empty unless the app has failed or is in maintenance
}

func (p *problem) Error() string { return p.title }

func unknownHost(host string) *problem {
	return &problem{
		status:  http.StatusNotFound,
		title:   fmt.Sprintf("No app is served at %q.", host),
		heading: fmt.Sprintf("There is no site at %s.", host),
		text:    "Check the address.",
		hint:    `List the URLs of your apps with "waypoint hostname list".`,
	}
}

func noDeployment(host string, sequence uint64) *problem {
	if sequence != 0 {
		return &problem{
			status: http.StatusNotFound,
			title:  fmt.Sprintf("The deployment at %s does not exist or was destroyed.", host),
			text:   "Check the address.",
			hint:   `List those that run with "waypoint deployment list".`,
		}
	}
	return &problem{
		status:  http.StatusServiceUnavailable,
		title:   fmt.Sprintf("The app at %s has not been released.", host),
		heading: fmt.Sprintf("%s is not online yet.", host),
		text:    "Try again later.",
		hint:    `Release it with "waypoint up" or "waypoint release".`,
	}
}

func privateURL(host string) *problem {
	return &problem{
		status: http.StatusForbidden,
		title:  fmt.Sprintf("%s is private.", host),
		text:   "Ask the site's developers for a link.",
		hint:   `Open it with "waypoint open -deployment=VERSION".`,
	}
}

func wrongToken(host string) *problem {
	return &problem{
		status: http.StatusForbidden,
		title:  fmt.Sprintf("The token in %s does not admit you to %s.", tokenHeader, host),
		text:   "It may be incomplete, expired, revoked, or for another project. Ask the site's admin for a visitor's token.",
	}
}

func foreignOrigin(host string) *problem {
	return &problem{
		status: http.StatusForbidden,
		title:  fmt.Sprintf("A page of another site has sent this request to %s with your login.", host),
		text:   "It was not carried out.",
		hint:   `If that site may do so, its developers list it in "login_origins" of this app.`,
	}
}

func versionNeedsHTTPS(host string) *problem {
	return &problem{
		status: http.StatusForbidden,
		title:  fmt.Sprintf("%s has no certificate, and its app is served only over HTTPS.", host),
		text:   "Use the site's usual address.",
		hint:   `The names of single versions need a wildcard certificate: see "waypoint help domains".`,
	}
}

func notReady(host string) *problem {
	return &problem{
		status:  http.StatusServiceUnavailable,
		title:   fmt.Sprintf("No instance of the app at %s is ready.", host),
		heading: fmt.Sprintf("%s is not available right now.", host),
		text:    "Try again in a moment.",
		hint:    `"waypoint status" and "waypoint logs" tell its developers why.`,
		reason:  noInstanceReady,
	}
}

func starting() *problem {
	return &problem{
		status:  http.StatusServiceUnavailable,
		title:   "This server has not caught up with its cluster since it started.",
		heading: "This site is not available right now.",
		text:    "Try again in a moment.",
		hint:    `"waypoint operator members" tells its operators why.`,
	}
}

func tooBusy(host string) *problem {
	return &problem{
		status: http.StatusServiceUnavailable,
		title:  fmt.Sprintf("Too many requests wait for the app at %s.", host),
		text:   "Try again in a moment.",
		reason: tooManyWaiting,
	}
}

func overloaded(host string) *problem {
	return &problem{
		status:  http.StatusServiceUnavailable,
		title:   fmt.Sprintf("The app at %s gets more requests than it can serve.", host),
		heading: fmt.Sprintf("%s has too many visitors right now.", host),
		text:    "Your request was not carried out. Try again in a moment.",
		hint:    `"waypoint status" tells its developers who asks most.`,
		reason:  overloadedApp,
	}
}

func brokenAnswer(host string) *problem {
	return &problem{
		status:  http.StatusBadGateway,
		title:   fmt.Sprintf("The app at %s closed the connection without a response.", host),
		heading: fmt.Sprintf("%s did not respond.", host),
		text:    "The request may have been carried out.",
		hint:    `"waypoint logs" tells its developers more.`,
		reason:  noAnswer,
	}
}

func unconfirmed(host string) *problem {
	return &problem{
		status: http.StatusServiceUnavailable,
		title:  fmt.Sprintf("The outcome of your request to %s is unknown.", host),
		text: "The app responded, but its data could not be saved on a second machine. " +
			"Check whether the request took effect before you repeat it.",
		hint:   `"waypoint status" tells its developers why.`,
		reason: notCopied,
	}
}

func invalidBody() *problem {
	return &problem{
		status: http.StatusBadRequest,
		title:  "The body of the request is incomplete or malformed.",
		text:   "Send the request again.",
	}
}

func stalledBody(limit time.Duration) *problem {
	return &problem{
		status: http.StatusRequestTimeout,
		title:  fmt.Sprintf("No more of the request's body has arrived for %s.", limit),
		text:   "Send the request again.",
	}
}

func ambiguousPath() *problem {
	return &problem{
		status: http.StatusBadRequest,
		title:  "The path can be read in more than one way.",
		text:   `Send it without "." and "..", and begin it without escaped or doubled slashes.`,
	}
}

func otherNetwork(host string, client netip.Addr, known bool) *problem {
	from := "Your proxy did not report your address."
	if known {
		from = fmt.Sprintf("Your address is %s.", client)
	}
	return &problem{
		status: http.StatusForbidden,
		title:  fmt.Sprintf("%s is open to certain networks only.", host),
		text:   from,
	}
}

func needsPassword(host string) *problem {
	return &problem{
		status: http.StatusUnauthorized,
		title:  fmt.Sprintf("%s needs a user name and a password.", host),
		text:   "Ask its developers for them.",
	}
}

func tooManyPasswords() *problem {
	return &problem{
		status: http.StatusTooManyRequests,
		title:  "Too many passwords wait to be checked.",
		text:   "Try again in a moment.",
	}
}

func unreadableRules(host string) *problem {
	return &problem{
		status: http.StatusServiceUnavailable,
		title:  fmt.Sprintf("This server cannot tell who may visit %s.", host),
		text:   "Try again in a moment. The server's log tells its operators why.",
	}
}

func closedMeanwhile(host string) *problem {
	return &problem{
		status: http.StatusServiceUnavailable,
		title:  fmt.Sprintf("Access to %s has just changed.", host),
		text:   "Try again.",
	}
}

func inMaintenance(host string) *problem {
	return &problem{
		status: http.StatusServiceUnavailable,
		title:  fmt.Sprintf("%s is down for maintenance.", host),
		text:   "Try again later.",
		reason: maintenance,
	}
}

// setHeader sets the headers that all forms of the problem share. It keeps an existing Retry-After.
func (p *problem) setHeader(header http.Header) {
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	temporary := p.status == http.StatusServiceUnavailable || p.status == http.StatusTooManyRequests
	// Some clients repeat any request whose answer has this header, also one that may have taken effect.
	if temporary && p.reason != notCopied && header.Get("Retry-After") == "" {
		header.Set("Retry-After", "5")
	}
}

// write sends the problem as a small page to browsers, and as text to all other clients.
func (p *problem) write(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	p.setHeader(header)
	if !strings.Contains(r.Header.Get("Accept"), "text/html") {
		header.Set("Content-Type", "text/plain; charset=utf-8")
		w.WriteHeader(p.status)
		fmt.Fprintf(w, "%s\n%s\n", p.title, strings.TrimSpace(p.text+" "+p.hint))
		return
	}
	header.Set("Content-Type", "text/html; charset=utf-8")
	policy := "default-src 'none'; style-src 'unsafe-inline'"
	text := html.EscapeString(p.text)
	switch link := `</p><p><a href="` + html.EscapeString(p.login) + `"`; {
	case p.login == "":
	case p.loginInNewTab:
		text += link + ` target="_blank">Log in</a>`
	default:
		text += link + ">Log in</a><script>" + loginScript + "</script>"
		policy += "; script-src " + scriptHash(loginScript)
	}
	header.Set("Content-Security-Policy", policy)
	w.WriteHeader(p.status)
	fmt.Fprintf(w, page, http.StatusText(p.status), html.EscapeString(cmp.Or(p.heading, p.title)), text, p.status)
}

const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>%s</title>
<style>
  :root { color-scheme: light dark; color: light-dark(#16201B, #E6ECE8); background: light-dark(#F6F7F5, #0E1412) }
  body { font: 16px/1.5 system-ui, sans-serif; max-width: 30rem; margin: 18vh auto; padding: 0 1rem }
  main { padding: 2rem; border: 1px solid light-dark(#DDE1DC, #26302B); border-radius: 8px; background: light-dark(#FFF, #151C19) }
  h1 { margin: 0; font-size: 1.25rem; line-height: 1.4; overflow-wrap: anywhere }
  p, small { color: light-dark(#54615A, #9DAAA3) }
  a { display: inline-block; padding: .6rem 1.5rem; border-radius: 6px; font-weight: 500; text-decoration: none }
  a { color: light-dark(#FFF, #0E1412); background: light-dark(#0B6B57, #4FD1AE) }
</style>
<main>
<h1>%s</h1>
<p>%s</p>
<small>Status %d, from Waypoint</small>
</main>
</html>
`
