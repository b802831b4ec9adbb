package passkey

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/go-webauthn/webauthn/protocol"
	"github.com/go-webauthn/webauthn/webauthn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/authpb"
	"waypoint/api/passkeypb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/names"
)

const (
	// ticketLifetime is how long people have to respond to their browser's prompt.
	ticketLifetime = 5 * time.Minute
	// maxPublicKey is the size in bytes of the largest key that is stored. An RSA key with 8,192 bits fits.
	maxPublicKey = 2048

	// The tickets of the two ceremonies are sealed differently, so that neither passes for the other.
	registrationAAD = "passkey-registration"
	loginAAD        = "passkey-login"

	noOrigin = "passkeys need the web UI at https://waypoint.DOMAIN: set the cluster's domain, and turn on HTTPS"
)

// relyingParty carries out the ceremonies of WebAuthn for the web UI's present origin.
type relyingParty struct {
	*webauthn.WebAuthn
	keyring Keyring
	now     time.Time
}

// relyingParty accepts only the web UI's exact origin. Apps have names in the same domain, and may have other ports of
// the same name.
func (s *Service) relyingParty() (*relyingParty, error) {
	origin, err := url.Parse(s.cfg.UIURL())
	if err != nil || origin.Host == "" {
		return nil, errs.New(errs.Conflict, noOrigin)
	}
	timeout := webauthn.TimeoutConfig{Timeout: ticketLifetime}
	party, err := webauthn.New(&webauthn.Config{
		RPID:          origin.Hostname(),
		RPDisplayName: "Waypoint",
		RPOrigins:     []string{origin.String()},
		// A passkey is the only factor, so its device must verify the user, and must know the account by itself.
		AuthenticatorSelection: protocol.AuthenticatorSelection{
			ResidentKey:        protocol.ResidentKeyRequirementRequired,
			RequireResidentKey: protocol.ResidentKeyRequired(),
			UserVerification:   protocol.VerificationRequired,
		},
		Timeouts: webauthn.TimeoutsConfig{Login: timeout, Registration: timeout},
	})
	if err != nil {
		return nil, errs.New(errs.Conflict, "passkeys do not work at %s: %w", origin, err)
	}
	return &relyingParty{WebAuthn: party, keyring: s.cfg.Keyring, now: s.cfg.Now()}, nil
}

// account is a token as WebAuthn's user. The token's ID is the user handle.
type account struct {
	token *authpb.Token
	host  string
	// isBackupEligible is the flag that the passkeys are expected to have.
	isBackupEligible bool
}

func (a account) WebAuthnID() []byte          { return []byte(a.token.GetId()) }
func (a account) WebAuthnName() string        { return a.token.GetSubject() }
func (a account) WebAuthnDisplayName() string { return a.token.GetSubject() }

func (a account) WebAuthnCredentials() (credentials []webauthn.Credential) {
	for _, passkey := range a.token.PasskeysAt(a.host) {
		credentials = append(credentials, webauthn.Credential{
			ID:        passkey.GetCredentialId(),
			PublicKey: passkey.GetPublicKey(),
			Flags:     webauthn.CredentialFlags{BackupEligible: a.isBackupEligible},
		})
	}
	return credentials
}

func (p *relyingParty) account(token *authpb.Token) account {
	return account{token: token, host: p.Config.RPID}
}

func (p *relyingParty) challengeToRegister(token *authpb.Token) (*passkeypb.Challenge, error) {
	user := p.account(token)
	// A device keeps one passkey for each account, so a second registration would silently replace the first.
	registered := webauthn.Credentials(user.WebAuthnCredentials()).CredentialDescriptors()
	creation, session, err := p.BeginRegistration(user, webauthn.WithExclusions(registered))
	if err != nil {
		return nil, fmt.Errorf("begin the registration of a passkey: %w", err)
	}
	return p.challenge(creation.Response, session, registrationAAD)
}

func (p *relyingParty) challengeToLogIn() (*passkeypb.Challenge, error) {
	assertion, session, err := p.BeginDiscoverableLogin()
	if err != nil {
		return nil, fmt.Errorf("begin a login with a passkey: %w", err)
	}
	return p.challenge(assertion.Response, session, loginAAD)
}

func (p *relyingParty) challenge(options any, session *webauthn.SessionData, aad string) (*passkeypb.Challenge, error) {
	optionsJSON, err := json.Marshal(options)
	if err != nil {
		return nil, err
	}
	ticket := &passkeypb.Ticket{Id: ids.At(p.now), ExpiresAt: timestamppb.New(p.now.Add(ticketLifetime))}
	ticket.SessionData, err = json.Marshal(session)
	if err != nil {
		return nil, err
	}
	plain, err := proto.Marshal(ticket)
	if err != nil {
		return nil, err
	}
	sealed, err := p.keyring.Seal(plain, []byte(aad), ticket.GetId())
	return &passkeypb.Challenge{Options: string(optionsJSON), Ticket: sealed}, err
}

// openTicket returns the ID of a proof's ticket, and what the library must remember of the challenge.
func (p *relyingParty) openTicket(proof *passkeypb.Proof, aad string) (id string, session webauthn.SessionData, err error) {
	ticket := &passkeypb.Ticket{}
	plain, err := p.keyring.Open(proof.GetTicket(), []byte(aad))
	if err == nil {
		err = proto.Unmarshal(plain, ticket)
	}
	if err == nil {
		err = json.Unmarshal(ticket.GetSessionData(), &session)
	}
	if err != nil {
		return "", session, errs.New(errs.Invalid, "this cluster has not asked for that passkey: try again")
	}
	if p.now.After(ticket.GetExpiresAt().AsTime()) {
		return "", session, errs.New(errs.Invalid, "the passkey's prompt was open for too long: try again")
	}
	return ticket.GetId(), session, nil
}

// verifyRegistration returns the record of a new passkey for a token.
func (p *relyingParty) verifyRegistration(token *authpb.Token, proof *passkeypb.Proof, name string) (*authpb.Passkey, error) {
	if err := names.Text("the passkey's name", name); err != nil {
		return nil, err
	}
	id, session, err := p.openTicket(proof, registrationAAD)
	if err != nil {
		return nil, err
	}
	parsed, err := protocol.ParseCredentialCreationResponseBytes([]byte(proof.GetCredential()))
	if err != nil {
		return nil, p.refusal(err)
	}
	credential, err := p.CreateCredential(p.account(token), session, parsed)
	if err != nil {
		return nil, p.refusal(err)
	}
	if len(credential.PublicKey) > maxPublicKey {
		return nil, errs.New(errs.Invalid, "the passkey's public key has more than %d bytes: use another device", maxPublicKey)
	}
	return &authpb.Passkey{
		Id:             id,
		Name:           cmp.Or(strings.TrimSpace(name), "Passkey of "+p.now.UTC().Format(time.DateOnly)),
		Host:           p.Config.RPID,
		CredentialId:   credential.ID,
		PublicKey:      credential.PublicKey,
		SignCount:      credential.Authenticator.SignCount,
		BackupEligible: credential.Flags.BackupEligible,
	}, nil
}

// verifiedLogin is a login whose signature is right.
type verifiedLogin struct {
	ticketID  string
	token     *authpb.Token
	passkey   *authpb.Passkey
	signCount uint32
}

func (p *relyingParty) verifyLogin(tokenByID func(string) *authpb.Token, proof *passkeypb.Proof) (*verifiedLogin, error) {
	id, session, err := p.openTicket(proof, loginAAD)
	if err != nil {
		return nil, err
	}
	parsed, err := protocol.ParseCredentialRequestResponseBytes([]byte(proof.GetCredential()))
	if err != nil {
		return nil, p.refusal(err)
	}
	login := &verifiedLogin{
		ticketID:  id,
		token:     tokenByID(string(parsed.Response.UserHandle)),
		signCount: parsed.Response.AuthenticatorData.Counter,
	}
	for _, passkey := range login.token.PasskeysAt(p.Config.RPID) {
		if bytes.Equal(passkey.GetCredentialId(), parsed.RawID) {
			login.passkey = passkey
		}
	}
	if login.passkey == nil {
		return nil, errs.New(errs.PermissionDenied,
			"this cluster does not know the passkey, which may have been removed: choose another one, or ask an admin for an invitation")
	}
	// The library refuses a passkey whose flag has changed. But password managers set it differently on each device.
	holder := p.account(login.token)
	holder.isBackupEligible = parsed.Response.AuthenticatorData.Flags.HasBackupEligible()
	user := func(_, _ []byte) (webauthn.User, error) { return holder, nil }
	if _, err := p.ValidateDiscoverableLogin(user, session, parsed); err != nil {
		return nil, p.refusal(err)
	}
	return login, nil
}

// refusal returns the error for a credential that the library has rejected.
func (p *relyingParty) refusal(err error) error {
	return errs.New(errs.PermissionDenied, "the passkey was not accepted (%s): try again at %s",
		names.Short(err.Error()), p.Config.RPOrigins[0])
}
