package notify

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/api/notifypb"
	"waypoint/fsm/state"
)

// expiryWarning is how long before its end a certificate or token is reported.
const expiryWarning = 14 * day

// expiring is a certificate or a token.
type expiring struct {
	key         string
	what        string // the subject of the messages: "The certificate for example.com"
	from, until *timestamppb.Timestamp
	share       int // the last part of its life, in percent, before which it is never reported
	detail      string
	next        string
}

// The values of expiring.share.
const (
	manualShare  = 50 // People need time to replace what they have added.
	renewedShare = 25 // The cluster renews when a third of the life is left, however short that life is.
	untriedShare = 16 // An ACME server can put the renewal off until a sixth of the life is left.
)

func (s *scan) checkExpiry(x expiring) {
	until := x.until.AsTime()
	left := until.Sub(s.now)
	lifetime := until.Sub(x.from.AsTime())
	valid := "It is valid until " + timeText(until) + "."
	if left > min(expiryWarning, lifetime/100*time.Duration(x.share)) {
		s.reportHealthy(x.key, x.what+" was renewed", valid)
		return
	}
	e := &notifypb.Event{
		Key:    x.key,
		Title:  x.what + " expires on " + until.Format(time.DateOnly),
		Detail: x.detail,
		Impact: valid,
		Next:   x.next,
	}
	if left <= 0 {
		e.Title = x.what + " has expired"
		e.Impact = "It was valid until " + timeText(until) + "."
	}
	s.reportProblem(0, e)
}

// checkURLCertificates checks when the certificates of URLs expire.
func (s *scan) checkURLCertificates() {
	for _, c := range s.tx.Certificates() {
		if c.GetNotAfter() == nil {
			continue
		}
		x := expiring{
			key:    keyOf(notifypb.TypeExpiry, "certificate", c.GetName()),
			what:   "The certificate for " + c.GetName(),
			from:   c.GetNotBefore(),
			until:  c.GetNotAfter(),
			share:  manualShare,
			detail: "it was added by hand, so add its successor",
			next:   "waypoint operator certificate add -cert=FILE -key=FILE",
		}
		if c.GetOrdered() {
			x.share = renewedShare
			x.detail = strings.TrimSuffix("it was not renewed: "+c.GetError(), ": ")
			x.next = "waypoint operator certificate list"
			if c.GetError() == "" {
				x.share = untriedShare
			}
		}
		s.checkExpiry(x)
	}
}

// checkTokens checks when the tokens of users and runners expire. It skips logins by single sign-on, and tokens
// that were made for a day or less.
func (s *scan) checkTokens() {
	kinds := map[authpb.TokenKind]string{
		authpb.TokenKind_TOKEN_KIND_USER:   "user",
		authpb.TokenKind_TOKEN_KIND_RUNNER: "runner",
	}
	for _, t := range s.tx.Tokens() {
		kind := kinds[t.GetKind()]
		until := t.GetExpiresAt().AsTime()
		// A token without an expiry has the time 1970, and is skipped like a token that has expired.
		ended := t.GetRevokedAt() != nil || until.Before(s.now)
		shortLived := t.GetCreatedBy() == state.CreatedBySSO || until.Sub(t.GetCreatedAt().AsTime()) <= day
		if kind == "" || ended || shortLived {
			continue
		}
		s.checkExpiry(expiring{
			key:    keyOf(notifypb.TypeExpiry, "token", t.GetId()),
			what:   fmt.Sprintf("The token of %s %s", kind, t.GetSubject()),
			from:   t.GetCreatedAt(),
			until:  t.GetExpiresAt(),
			share:  manualShare,
			detail: "its ID is " + t.GetId(),
			next:   "waypoint token create -kind=" + kind + " -subject=NAME",
		})
	}
}

// targetWarning is how long before its end a target that a developer has added is reported.
const targetWarning = 7 * day

// checkTargets warns a project before one of its targets stops getting messages.
func (s *scan) checkTargets() {
	for _, target := range s.tx.NotifyTargets() {
		end, ends := s.tx.TargetEnd(target)
		if !ends || end.Sub(s.now) > targetWarning {
			continue
		}
		if !end.After(s.now) {
			s.lapsed = true
			continue
		}
		ref := &apppb.Ref{Project: target.GetProject()}
		owner := target.GetActor().GetName()
		fullName := target.GetProject() + "/" + target.GetName()
		e := &notifypb.Event{
			Key:    keyOf(notifypb.TypeExpiry, "target", target.GetId()),
			App:    ref,
			Title:  "Notifications to " + fullName + " end on " + end.Format(time.DateOnly),
			Detail: "the token of " + owner + ", who added this target, expires",
			Impact: "It gets messages until " + timeText(end) + ".",
			Next:   "with another token: " + commandLine("notify add -to=URL", ref),
		}
		if s.tx.Token(target.GetActor().GetTokenId()).GetCreatedBy() == state.CreatedBySSO {
			e.Detail = owner + ", who added this target, has not logged in as a developer for two weeks"
			e.Next = "as " + owner + ": waypoint login"
		}
		s.reportProblem(0, e)
	}
}

func (s *scan) checkServerCertificates(node *clusterpb.Node, v *nodepb.Vitals) {
	for use, validity := range v.GetCertificates() {
		x := expiring{
			key:    keyOf(notifypb.TypeExpiry, "server", node.GetId(), use),
			from:   validity.GetNotBefore(),
			until:  validity.GetNotAfter(),
			share:  renewedShare,
			what:   "The certificate of server " + node.GetName(),
			detail: "the server's log says why it was not renewed",
			next:   "waypoint operator ca list",
		}
		switch use {
		case "https":
			x.what = "The HTTPS certificate of server " + node.GetName()
			x.detail = "it is the file in http_cert"
			x.next = "replace that file and its key"
		case "ca":
			x.what = "The certificate authority of server " + node.GetName()
			x.detail = "it signs the certificates of all servers"
			x.next = "waypoint operator ca rotate"
		}
		s.checkExpiry(x)
	}
}
