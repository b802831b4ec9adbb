package passkey_test

import (
	"context"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-webauthn/webauthn/protocol"

	"waypoint/api/authpb"
	"waypoint/api/passkeypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/token"
	"waypoint/rpc/auth"
	"waypoint/rpc/passkey"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

const uiURL = "https://waypoint.apps.example.com"

// world is a node whose admin has registered a passkey on a laptop.
type world struct {
	*rpctest.Fixture
	t         *testing.T
	server    *rpctest.Server
	admin     passkeypb.PasskeyServiceClient
	anonymous passkeypb.PasskeyServiceClient
	laptop    *device
	url       atomic.Pointer[string]
	ahead     atomic.Int64 // of the service's clock, a time.Duration
}

func newWorld(t *testing.T) *world {
	w := &world{Fixture: rpctest.New(t), t: t, laptop: newDevice(t)}
	w.url.Store(new(uiURL))
	w.server = w.Serve(
		auth.New(auth.Config{State: w.State(), URLs: func(*state.Tx) (string, string) { return *w.url.Load(), "" }}),
		passkey.New(passkey.Config{
			State: w.State(), Keyring: w.Keyring, NodeID: w.NodeID,
			Address: func(context.Context) string { return "127.0.0.1:1" },
			Now:     func() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) },
			UIURL:   func() string { return *w.url.Load() },
		}))
	w.admin = passkeypb.NewPasskeyServiceClient(w.server.Dial(w.User))
	w.anonymous = passkeypb.NewPasskeyServiceClient(w.server.Dial(""))
	must.NoError(t, w.register(w.laptop))
	return w
}

func (w *world) register(d *device) error {
	challenge, err := w.admin.StartRegistration(w.t.Context(), &passkeypb.StartRegistrationRequest{})
	must.NoError(w.t, err)
	_, err = w.admin.FinishRegistration(w.t.Context(), &passkeypb.FinishRegistrationRequest{Proof: d.create(challenge)})
	return err
}

func (w *world) sign(d *device) *passkeypb.Proof {
	challenge, err := w.anonymous.StartLogin(w.t.Context(), &passkeypb.StartLoginRequest{})
	must.NoError(w.t, err)
	return d.sign(challenge)
}

// logIn returns the text of the session's token.
func (w *world) logIn(proof *passkeypb.Proof) (string, error) {
	secret := token.New()
	login, err := w.anonymous.FinishLogin(w.t.Context(), &passkeypb.FinishLoginRequest{Proof: proof, SecretHash: secret.Hash()})
	return secret.Text(login.GetSessionId()), err
}

func (w *world) whoIs(text string) (*authpb.WhoAmIResponse, error) {
	return authpb.NewAuthClient(w.server.Dial(text)).WhoAmI(w.t.Context(), &authpb.WhoAmIRequest{})
}

func (w *world) refused(what string, kind errs.Kind, err error) {
	w.t.Helper()
	if !errs.Is(err, kind) {
		w.t.Errorf("%s: got the error %v, want one of the kind %s", what, err, kind)
	}
}

func TestASignatureLogsInOnceAndOnlyForAWhile(t *testing.T) {
	w := newWorld(t)
	proof := w.sign(w.laptop)
	session, err := w.logIn(proof)
	must.NoError(t, err)
	who, err := w.whoIs(session)
	if err != nil || who.GetSubject() != "admin" {
		t.Errorf("the session is that of %v: %v", who, err)
	}
	_, err = w.logIn(proof)
	w.refused("a replay", errs.PermissionDenied, err)

	proof = w.sign(w.laptop)
	w.ahead.Store(int64(6 * time.Minute))
	_, err = w.logIn(proof)
	w.refused("an old challenge", errs.Invalid, err)
}

func TestOnlyTheExactOriginIsAccepted(t *testing.T) {
	w := newWorld(t)
	for _, origin := range []string{
		"https://shop.apps.example.com", "https://x.waypoint.apps.example.com", uiURL + ":8443", "http://waypoint.apps.example.com",
	} {
		other := newDevice(t)
		other.origin = origin
		w.refused("a registration at "+origin, errs.PermissionDenied, w.register(other))
		w.laptop.origin = origin
		_, err := w.logIn(w.sign(w.laptop))
		w.refused("a login at "+origin, errs.PermissionDenied, err)
	}
}

func TestALoginNeedsTheKeyAndAVerifiedUser(t *testing.T) {
	w := newWorld(t)
	forger := newDevice(t)
	forger.id = w.laptop.id
	forger.userHandle = w.laptop.userHandle
	_, err := w.logIn(w.sign(forger))
	w.refused("another key", errs.PermissionDenied, err)

	registration, err := w.admin.StartRegistration(t.Context(), &passkeypb.StartRegistrationRequest{})
	must.NoError(t, err)
	_, err = w.logIn(w.laptop.sign(registration))
	w.refused("the challenge of a registration", errs.Invalid, err)

	w.laptop.flags = protocol.FlagUserPresent
	_, err = w.logIn(w.sign(w.laptop))
	w.refused("a touch without a PIN", errs.PermissionDenied, err)
}

func TestPasskeysWorkOnlyInTheirDomain(t *testing.T) {
	w := newWorld(t)
	w.laptop.origin = "https://waypoint.new.example.com"
	w.url.Store(new(w.laptop.origin))
	_, err := w.logIn(w.sign(w.laptop))
	w.refused("a login in a new domain", errs.PermissionDenied, err)

	w.laptop.origin = uiURL
	w.url.Store(new(uiURL))
	_, err = w.logIn(w.sign(w.laptop))
	must.NoError(t, err)
}

func TestTheLinkOfAnInvitationOnlyRegistersOnePasskey(t *testing.T) {
	w := newWorld(t)
	request := &authpb.CreateTokenRequest{Kind: authpb.TokenKind_TOKEN_KIND_USER, Subject: "ann", Role: authpb.Role_ROLE_VIEWER}
	invited, err := token.Invite(t.Context(), authpb.NewAuthClient(w.server.Dial(w.User)), request)
	must.NoError(t, err)
	link, err := url.Parse(invited.GetLink())
	must.NoError(t, err)
	text := link.Query().Get("link")
	_, err = w.whoIs(text)
	w.refused("the link as a token", errs.Unauthenticated, err)

	open := func() (*passkeypb.OpenInvitationResponse, error) {
		return w.anonymous.OpenInvitation(t.Context(), &passkeypb.OpenInvitationRequest{Invitation: text})
	}
	accept := func(d *device, challenge *passkeypb.Challenge) error {
		_, err := w.anonymous.AcceptInvitation(t.Context(), &passkeypb.AcceptInvitationRequest{
			Invitation: text, Proof: d.create(challenge), SecretHash: token.New().Hash(),
		})
		return err
	}
	first, err := open()
	must.NoError(t, err)
	second, err := open()
	must.NoError(t, err)
	phone := newDevice(t)
	must.NoError(t, accept(phone, first.GetChallenge()))
	w.refused("a second acceptance", errs.PermissionDenied, accept(newDevice(t), second.GetChallenge()))
	if _, err := open(); err == nil || !strings.Contains(err.Error(), "has been used") {
		t.Errorf("opening the used link: %v", err)
	}

	session, err := w.logIn(w.sign(phone))
	must.NoError(t, err)
	who, err := w.whoIs(session)
	if err != nil || who.GetSubject() != "ann" || who.GetRole() != authpb.Role_ROLE_VIEWER {
		t.Errorf("the session is that of %v: %v", who, err)
	}
	own, err := passkeypb.NewPasskeyServiceClient(w.server.Dial(session)).List(t.Context(), &passkeypb.ListRequest{})
	must.NoError(t, err)
	shown := own.GetToken()
	if len(shown.GetPasskeys()) != 1 || shown.GetPasskeys()[0].GetPublicKey() != nil || shown.GetInvitation().GetSecretHash() != nil {
		t.Errorf("the list shows %v", shown)
	}
}

func TestAPasskeyWorksOnADeviceThatSyncsIt(t *testing.T) {
	w := newWorld(t)
	w.laptop.flags |= protocol.FlagBackupEligible | protocol.FlagBackupState
	_, err := w.logIn(w.sign(w.laptop))
	must.NoError(t, err)
}
