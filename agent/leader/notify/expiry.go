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

// expiryWarning is how long before its end a certificate or token is told.
const expiryWarning = 14 * day

// expiring is something that ends.
type expiring struct {
	key, what    string
	from, until  *timestamppb.Timestamp
	share        time.Duration // it is told no earlier than in this last part of its life, in percent
	detail, next string
}

func (s *scan) checkExpiry(x expiring) {
	until := x.until.AsTime()
	left, valid := until.Sub(s.now), "It is valid until "+clock(until)+"."
	if left > min(expiryWarning, until.Sub(x.from.AsTime())/100*x.share) {
		s.fine(x.key, x.what+" was renewed", valid)
		return
	}
	e := &notifypb.Event{Key: x.key, Title: x.what + " expires on " + until.Format(time.DateOnly), Detail: x.detail, Impact: valid, Next: x.next}
	if left <= 0 {
		e.Title, e.Impact = x.what+" has expired", "It was valid until "+clock(until)+"."
	}
	s.bad(0, e)
}

const (
	manualShare  = 50 // people need time
	renewedShare = 25 // the cluster renews with a third of the life left, however short that is
	untriedShare = 16 // an ACME server can put that off until a sixth is left
)

// checkExpiries looks at the certificates of URLs and at tokens, except logins and those for a day or less.
func (s *scan) checkExpiries() {
	for _, c := range s.tx.Certificates() {
		if c.GetNotAfter() == nil {
			continue
		}
		x := expiring{
			key: keyOf(notifypb.TypeExpiry, "certificate", c.GetName()), what: "The certificate for " + c.GetName(),
			from: c.GetNotBefore(), until: c.GetNotAfter(), share: manualShare,
			detail: "it was added by hand, so add its successor", next: "waypoint operator certificate add -cert=FILE -key=FILE",
		}
		if c.GetOrdered() {
			x.share, x.detail, x.next = renewedShare, strings.TrimSuffix("it was not renewed: "+c.GetError(), ": "), "waypoint operator certificate list"
			if c.GetError() == "" {
				x.share = untriedShare
			}
		}
		s.checkExpiry(x)
	}
	for _, t := range s.tx.Tokens() {
		kind := map[authpb.TokenKind]string{authpb.TokenKind_TOKEN_KIND_USER: "user", authpb.TokenKind_TOKEN_KIND_RUNNER: "runner"}[t.GetKind()]
		until := t.GetExpiresAt().AsTime()
		if kind == "" || t.GetCreatedBy() == state.CreatedBySSO || t.GetRevokedAt() != nil || until.Before(s.now) || until.Sub(t.GetCreatedAt().AsTime()) <= day {
			continue
		}
		s.checkExpiry(expiring{
			key: keyOf(notifypb.TypeExpiry, "token", t.GetId()), what: fmt.Sprintf("The token of %s %s", kind, t.GetSubject()),
			from: t.GetCreatedAt(), until: t.GetExpiresAt(), share: manualShare,
			detail: "its ID is " + t.GetId(), next: "waypoint token create -kind=" + kind + " -subject=NAME",
		})
	}
}

// targetWarning is how long before its end a developer's target is told.
const targetWarning = 7 * day

// checkTargets tells a project before one of its targets falls silent.
func (s *scan) checkTargets() {
	for _, t := range s.tx.NotifyTargets() {
		switch end, ends := s.tx.TargetEnd(t); {
		case !ends || end.Sub(s.now) > targetWarning:
		case !end.After(s.now):
			s.lapsed = true
		default:
			ref, owner := &apppb.Ref{Project: t.GetProject()}, t.GetActor().GetName()
			e := &notifypb.Event{
				Key: keyOf(notifypb.TypeExpiry, "target", t.GetId()), App: ref, Title: "Notifications to " + t.GetProject() + "/" + t.GetName() + " end on " + end.Format(time.DateOnly),
				Detail: "the token of " + owner + ", who added this target, expires", Impact: "It gets messages until " + clock(end) + ".",
				Next: "with another token: " + command("notify add -to=URL", ref),
			}
			if s.tx.Token(t.GetActor().GetTokenId()).GetCreatedBy() == state.CreatedBySSO {
				e.Detail, e.Next = owner+", who added this target, has not logged in as a developer for two weeks", "as "+owner+": waypoint login"
			}
			s.bad(0, e)
		}
	}
}

func (s *scan) checkServerCertificates(node *clusterpb.Node, v *nodepb.Vitals) {
	for use, validity := range v.GetCertificates() {
		x := expiring{
			key: keyOf(notifypb.TypeExpiry, "server", node.GetId(), use), from: validity.GetNotBefore(), until: validity.GetNotAfter(), share: renewedShare,
			what: "The certificate of server " + node.GetName(), detail: "the server's log says why it was not renewed", next: "waypoint operator ca list",
		}
		switch use {
		case "https":
			x.what, x.detail, x.next = "The HTTPS certificate of server "+node.GetName(), "it is the file in http_cert", "replace that file and its key"
		case "ca":
			x.what, x.detail, x.next = "The certificate authority of server "+node.GetName(), "it signs the certificates of all servers", "waypoint operator ca rotate"
		}
		s.checkExpiry(x)
	}
}
