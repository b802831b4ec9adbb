package remote

import (
	"bufio"
	"context"
	"crypto/subtle"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"waypoint/errs"
)

const sshTimeout = 20 * time.Second

// listSSH runs git-upload-pack on the server, as the git program does.
func listSSH(ctx context.Context, u *URL, credentials Credentials, prefixes []string) (Refs, error) {
	signer, err := ssh.ParsePrivateKey([]byte(credentials.Key))
	if err != nil {
		return nil, errs.New(errs.Unauthenticated, "the repository has no usable SSH key")
	}
	keys, err := parseHostKeys(credentials.HostKeys)
	if err != nil {
		return nil, err
	}
	client, stop, err := dialSSH(ctx, u, &ssh.ClientConfig{
		User:              u.User,
		Auth:              []ssh.AuthMethod{ssh.PublicKeys(signer)},
		HostKeyCallback:   pinned(keys),
		HostKeyAlgorithms: algorithms(keys),
	})
	if err != nil {
		return nil, err
	}
	defer stop()
	session, err := client.NewSession()
	if err != nil {
		return nil, errs.New(errs.Unavailable, "open a session at %s: %w", u.Host, err)
	}
	defer session.Close()
	// Not all servers let a client set this variable. Like ssh, do not wait for their answer.
	_, _ = session.SendRequest("env", false, ssh.Marshal(struct{ Name, Value string }{"GIT_PROTOCOL", "version=2"}))
	to, err := session.StdinPipe()
	if err != nil {
		return nil, err
	}
	from, err := session.StdoutPipe()
	if err == nil {
		err = session.Start("git-upload-pack " + quote(u.Path))
	}
	if err != nil {
		return nil, errs.New(errs.Unavailable, "start git-upload-pack at %s: %w", u.Host, err)
	}
	return talk(to, packets{bufio.NewReader(io.LimitReader(from, maxAnswer))}, prefixes)
}

// talk reads the server's advertisement, and asks for the refs if the advertisement does not list them.
func talk(to io.Writer, from packets, prefixes []string) (Refs, error) {
	if _, err := from.r.Peek(1); err != nil {
		return nil, errs.New(errs.NotFound, "the server has no such repository, or the key may not read it")
	}
	first, err := from.readAdvertisement()
	if err != nil {
		return nil, err
	}
	defer func() { _, _ = io.WriteString(to, flushPacket) }() // or the server logs that a client hung up
	if first.refs != nil {
		return first.refs, nil
	}
	if _, err := io.WriteString(to, request(first.format, prefixes)); err != nil {
		return nil, errs.New(errs.Unavailable, "ask the Git server: %w", err)
	}
	found := Refs{}
	return found, from.readRefs(found)
}

// dialSSH connects to the server. The connection is closed when stop is called, ctx ends or sshTimeout has passed.
func dialSSH(ctx context.Context, u *URL, config *ssh.ClientConfig) (client *ssh.Client, stop func(), err error) {
	host, port := u.Address()
	ctx, cancel := context.WithTimeout(ctx, sshTimeout)
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		cancel()
		return nil, nil, errs.New(errs.Unavailable, "connect to %s: %w", u.Host, err)
	}
	ended := context.AfterFunc(ctx, func() { raw.Close() })
	stop = func() {
		ended()
		cancel()
		raw.Close()
	}
	conn, channels, requests, err := ssh.NewClientConn(raw, u.Host, config)
	if err != nil {
		stop()
		var refused *errs.Error
		if errors.As(err, &refused) { // the host key is not among the pinned ones
			return nil, nil, refused
		}
		if strings.Contains(err.Error(), "unable to authenticate") { // the package has no type for it
			return nil, nil, errs.New(errs.Unauthenticated, "%s does not accept the SSH key for the repository", u.Host)
		}
		return nil, nil, errs.New(errs.Unavailable, "connect to %s: %w", u.Host, err)
	}
	return ssh.NewClient(conn, channels, requests), stop, nil
}

// HostKey returns the key that an SSH server has now, of the type that it prefers, for users to
// compare and pin.
func HostKey(ctx context.Context, u *URL) (key, fingerprint string, err error) {
	var found ssh.PublicKey
	record := func(_ string, _ net.Addr, key ssh.PublicKey) error {
		found = key
		return nil
	}
	_, stop, err := dialSSH(ctx, u, &ssh.ClientConfig{User: u.User, HostKeyCallback: record})
	if err == nil {
		stop()
	}
	// The login fails because the client has no key, but the server has shown its own key before that.
	if found == nil {
		return "", "", err
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(found))), ssh.FingerprintSHA256(found), nil
}

// CheckHostKeys returns an error unless there is a key and all keys are like "ssh-ed25519 AAAA...".
func CheckHostKeys(keys []string) error {
	_, err := parseHostKeys(keys)
	return err
}

func parseHostKeys(texts []string) ([]ssh.PublicKey, error) {
	var keys []ssh.PublicKey
	for _, text := range texts {
		key, _, _, rest, err := ssh.ParseAuthorizedKey([]byte(text))
		if err != nil || len(rest) > 0 {
			return nil, errs.New(errs.Invalid,
				"%.100q is not the public key of an SSH server: it must be like \"ssh-ed25519 AAAA...\"",
				text)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errs.New(errs.Invalid, "the key of the SSH server is missing")
	}
	return keys, nil
}

func pinned(keys []ssh.PublicKey) ssh.HostKeyCallback {
	return func(_ string, _ net.Addr, got ssh.PublicKey) error {
		for _, key := range keys {
			if subtle.ConstantTimeCompare(key.Marshal(), got.Marshal()) == 1 {
				return nil
			}
		}
		return errs.New(errs.PermissionDenied,
			"the server has another key than the project expects, %s: "+
				"if that is right, apply the project's source again",
			ssh.FingerprintSHA256(got))
	}
}

// algorithms returns the host key algorithms of the pinned keys. The server may also have keys of other types, and
// must not choose one of those.
func algorithms(keys []ssh.PublicKey) []string {
	var all []string
	for _, key := range keys {
		if key.Type() == ssh.KeyAlgoRSA {
			all = append(all, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		}
		all = append(all, key.Type())
	}
	return all
}

// quote quotes an argument for the shell of the server.
func quote(text string) string {
	return "'" + strings.NewReplacer("'", `'\''`, "!", `'\!'`).Replace(text) + "'"
}

// PlainKey returns a private key in PEM without its passphrase.
func PlainKey(key, passphrase string) (string, error) {
	_, err := ssh.ParseRawPrivateKey([]byte(key))
	var locked *ssh.PassphraseMissingError
	if err == nil {
		return key, nil
	}
	if !errors.As(err, &locked) {
		return "", errs.New(errs.Invalid, "the SSH key is not a private key in PEM: use the file without \".pub\"")
	}
	if passphrase == "" {
		return "", errs.New(errs.Invalid,
			"the SSH key has a passphrase: pass it too, or use a key of its own for this repository")
	}
	raw, err := ssh.ParseRawPrivateKeyWithPassphrase([]byte(key), []byte(passphrase))
	if err != nil {
		return "", errs.New(errs.Invalid, "the passphrase of the SSH key is wrong")
	}
	block, err := ssh.MarshalPrivateKey(raw, "")
	if err != nil {
		return "", errs.New(errs.Invalid, "read the SSH key: %w", err)
	}
	return string(pem.EncodeToMemory(block)), nil
}
