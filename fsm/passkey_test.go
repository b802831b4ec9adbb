package fsm_test

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/internal/access"
)

func newPasskey(id string) *authpb.Passkey {
	return &authpb.Passkey{Id: id, Name: id, Host: "waypoint.example.com", CredentialId: []byte(id)}
}

func (m *machine) passkeySession(id, token, passkey string) *authpb.Token {
	return &authpb.Token{
		Id: id, CreatedBy: token, PasskeyId: passkey, SecretHash: []byte(id), ExpiresAt: m.stampAt(m.now.Add(12 * time.Hour)),
	}
}

func (m *machine) logInWithPasskey(session, token, passkey string, count uint32) *commandpb.Result {
	return m.as(node1, &commandpb.PasskeyLogin{Session: m.passkeySession(session, token, passkey), SignCount: count})
}

func invitation(id string, role authpb.Role, projects ...string) *commandpb.TokenCreate {
	return &commandpb.TokenCreate{Token: &authpb.Token{
		Id: id, Kind: authpb.TokenKind_TOKEN_KIND_USER, Subject: id, Role: role, Projects: projects,
		SecretHash: []byte("link"), Invitation: &authpb.Invitation{},
	}}
}

func (m *machine) acceptance(token, session, link string) *commandpb.InvitationAccept {
	passkey := newPasskey("key-" + session)
	return &commandpb.InvitationAccept{
		Session: m.passkeySession(session, token, passkey.GetId()), Passkey: passkey, SecretHash: []byte(link),
	}
}

// works reports whether a token may still send commands.
func (m *machine) works(token string) bool {
	return m.as(token, &commandpb.TokenRevoke{Id: "none"}).GetError().GetKind() != errs.Unauthenticated
}

func TestAPasskeyHasTheRightsOfItsTokenAndEndsWithIt(t *testing.T) {
	m := newShop(t)
	m.withTokens()
	m.ok(m.as("blogger", &commandpb.PasskeyAdd{Passkey: newPasskey("laptop")}))
	m.refused(errs.AlreadyExists, m.as("blogger", &commandpb.PasskeyAdd{Passkey: newPasskey("laptop")}))

	asked := m.passkeySession("s1", "blogger", "laptop")
	asked.Role = authpb.Role_ROLE_ADMIN
	m.refused(errs.PermissionDenied, m.do(&commandpb.PasskeyLogin{Session: asked}))
	m.ok(m.as(node1, &commandpb.PasskeyLogin{Session: asked}))
	if got := access.Describe(m.store.Read().Token("s1")); got != "has the role developer for blog" {
		t.Errorf("the session %s", got)
	}
	m.unchanged(m.as(node1, &commandpb.PasskeyLogin{Session: asked}))
	asked.SecretHash = []byte("of somebody who replays the login")
	m.refused(errs.PermissionDenied, m.as(node1, &commandpb.PasskeyLogin{Session: asked}))
	m.refused(errs.PermissionDenied, m.logInWithPasskey("s2", "developer", "laptop", 0))

	m.ok(m.as("s1", &commandpb.PasskeyAdd{Passkey: newPasskey("phone")}))
	m.ok(m.logInWithPasskey("s2", "blogger", "phone", 5))
	m.refused(errs.PermissionDenied, m.logInWithPasskey("s3", "blogger", "phone", 5))

	m.ok(m.do(&commandpb.TokenRevoke{Id: "blogger"}))
	m.refused(errs.PermissionDenied, m.logInWithPasskey("s3", "blogger", "laptop", 0))
	if m.works("s1") || m.works("s2") {
		t.Error("a session outlives the token of its passkey")
	}
}

func TestSingleSignOnAndLinksRegisterNoPasskey(t *testing.T) {
	m := newShop(t)
	user := authpb.TokenKind_TOKEN_KIND_USER
	m.ok(m.do(&commandpb.SSOSet{Sealed: []byte("sealed")}))
	m.ok(m.as(node1, m.login("sso", "hash", "", user)))
	m.ok(m.as("sso", &commandpb.TokenCreate{Token: &authpb.Token{Id: "session", Kind: user, Session: true}}))
	m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{Id: "link", Kind: user, Session: true, Link: true}}))
	for _, caller := range []string{"sso", "session", "link", runnerToken, node1} {
		m.refused(errs.PermissionDenied, m.as(caller, &commandpb.PasskeyAdd{Passkey: newPasskey("laptop")}))
	}
}

func TestOnlyManagersRemovePasskeys(t *testing.T) {
	m := newShop(t)
	m.withTokens()
	for _, id := range []string{"laptop", "phone"} {
		m.ok(m.as("blogger", &commandpb.PasskeyAdd{Passkey: newPasskey(id)}))
		m.ok(m.logInWithPasskey("on-"+id, "blogger", id, 0))
	}
	m.refused(errs.NotFound, m.as("developer", &commandpb.PasskeyRemove{TokenId: "blogger", Id: "phone"}))
	m.ok(m.as("on-laptop", &commandpb.PasskeyRemove{TokenId: "blogger", Id: "phone"}))
	if m.works("on-phone") || !m.works("on-laptop") {
		t.Error("the removal of a passkey must end its sessions, and no others")
	}
	m.refused(errs.PermissionDenied, m.logInWithPasskey("again", "blogger", "phone", 0))
	m.ok(m.do(&commandpb.PasskeyRemove{TokenId: "blogger", Id: "laptop"}))
}

func TestAnInvitationHasAtMostItsMakersRights(t *testing.T) {
	m := newShop(t)
	m.withTokens()
	m.refused(errs.PermissionDenied, m.as("developer", invitation("ann", authpb.Role_ROLE_ADMIN)))
	m.refused(errs.PermissionDenied, m.as("viewer", invitation("ann", authpb.Role_ROLE_DEVELOPER)))
	m.refused(errs.PermissionDenied, m.as("blogger", invitation("ann", authpb.Role_ROLE_VIEWER, "shop")))

	end := m.stampAt(m.now.Add(30 * 24 * time.Hour))
	guest := developerToken("guest", "blog")
	guest.Token.ExpiresAt = end
	m.ok(m.do(guest))
	m.ok(m.as("guest", invitation("ann", authpb.Role_ROLE_VIEWER)))
	m.ok(m.as(node1, m.acceptance("ann", "s1", "link")))
	ann := m.store.Read().Token("ann")
	if !slices.Equal(ann.GetProjects(), []string{"blog"}) || !proto.Equal(ann.GetExpiresAt(), end) || ann.GetSecretHash() != nil {
		t.Errorf("the invited person has the token %v", ann)
	}
}

func TestAnInvitationWorksOnceForAWeekAndWhileItsMakerStays(t *testing.T) {
	m := newShop(t)
	m.withTokens()
	for _, id := range []string{"ann", "late", "withdrawn"} {
		m.ok(m.do(invitation(id, authpb.Role_ROLE_VISITOR)))
	}
	m.ok(m.as("blogger", invitation("orphan", authpb.Role_ROLE_VIEWER)))
	m.ok(m.do(&commandpb.TokenRevoke{Id: "blogger"}))
	m.ok(m.do(&commandpb.TokenRevoke{Id: "withdrawn"}))
	m.refused(errs.PermissionDenied, m.as(node1, m.acceptance("orphan", "s0", "link")))
	m.refused(errs.PermissionDenied, m.as(node1, m.acceptance("withdrawn", "s0", "link")))
	m.refused(errs.PermissionDenied, m.as(node1, m.acceptance("ann", "s0", "guess")))
	m.refused(errs.PermissionDenied, m.as(node1, m.acceptance("developer", "s0", "")))

	m.ok(m.as(node1, m.acceptance("ann", "s1", "link")))
	m.unchanged(m.as(node1, m.acceptance("ann", "s1", "link")))
	m.refused(errs.PermissionDenied, m.as(node1, m.acceptance("ann", "s2", "link")))

	m.pass(authpb.InvitationLifetime)
	m.refused(errs.PermissionDenied, m.as(node1, m.acceptance("late", "s3", "link")))
	m.ok(m.logInWithPasskey("s4", "ann", "key-s1", 0))
}

func TestRevokingDescendantsSparesTheCaller(t *testing.T) {
	m := newShop(t)
	admin := func(id string) *commandpb.TokenCreate {
		return &commandpb.TokenCreate{Token: &authpb.Token{Id: id, Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_ADMIN}}
	}
	m.ok(m.do(admin("founder")))
	m.ok(m.as("founder", admin("successor")))
	m.ok(m.as("successor", developerToken("ci")))
	m.ok(m.as("founder", developerToken("bob")))
	m.ok(m.as("bob", developerToken("nightly")))
	m.ok(m.do(&commandpb.TokenRevoke{Id: "bob"}))

	m.ok(m.as("successor", &commandpb.TokenRevoke{Id: "founder"}))
	if !m.works("nightly") {
		t.Error("a descendant was revoked without being asked for")
	}
	m.ok(m.as("successor", &commandpb.TokenRevoke{Id: "founder", Descendants: true}))
	if m.works("nightly") || !m.works("successor") || !m.works("ci") {
		t.Error("all descendants must end, except for the caller and its own")
	}
}

func (d drawer) passkeys() proto.Message {
	token := pick(d, "token", userToken, "invited0", "invited1")
	switch pick(d, "command", "invite", "accept", "add", "remove", "log in") {
	case "invite":
		return invitation(token, authpb.Role_ROLE_VIEWER)
	case "accept":
		return d.m.acceptance(token, d.id("session"), pick(d, "link", "link", "link", "guess"))
	case "add":
		return &commandpb.PasskeyAdd{Passkey: newPasskey(d.id("passkey"))}
	case "remove":
		return &commandpb.PasskeyRemove{TokenId: token, Id: d.id("passkey")}
	}
	session := d.m.passkeySession(d.id("session"), token, d.id("passkey"))
	return &commandpb.PasskeyLogin{Session: session, SignCount: pick[uint32](d, "count", 0, 1, 2)}
}

func TestDescendantsAreFoundAfterTheTokensBetweenWerePruned(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(developerToken("bob")))
	m.ok(m.as("bob", developerToken("first")))
	m.ok(m.as("first", developerToken("second")))
	m.ok(m.as("second", developerToken("third")))
	m.ok(m.do(&commandpb.TokenRevoke{Id: "first"}))
	m.ok(m.do(&commandpb.TokenRevoke{Id: "second"}))
	m.pruneAfter(31 * 24 * time.Hour)
	if m.store.Read().Token("second") != nil || !m.works("third") {
		t.Fatal("the revoked tokens must be gone, and the last one must work")
	}

	m.ok(m.do(&commandpb.TokenRevoke{Id: "bob", Descendants: true}))
	if m.works("third") {
		t.Error("a token that descends from bob's still works")
	}
}
