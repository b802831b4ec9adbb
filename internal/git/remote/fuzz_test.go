package remote

import (
	"bufio"
	"bytes"
	"strings"
	"testing"

	"waypoint/errs"
)

// Whatever a Git server answers: the refs have full hashes, and the error says whether it makes sense
// to ask again.
func FuzzAnswer(f *testing.F) {
	hash := strings.Repeat("a", 40)
	f.Add([]byte(packet(hash+" HEAD symref-target:refs/heads/main") + packet(hash+" refs/tags/v1 peeled:"+strings.Repeat("b", 40)) + flushPacket))
	f.Add([]byte(packet(hash+" HEAD\x00multi_ack") + packet(hash+" refs/tags/v1^{}") + flushPacket))
	f.Add([]byte(packet("# service=git-upload-pack") + flushPacket + packet("version 2") + packet("object-format=sha256") + flushPacket))
	f.Add([]byte("0009ERR no"))
	f.Add([]byte("0004" + "ffff"))
	f.Fuzz(func(t *testing.T, answer []byte) {
		first, err := packets{bufio.NewReader(bytes.NewReader(answer))}.readAdvertisement()
		if err != nil && !errs.Is(err, errs.Invalid) && !errs.Is(err, errs.Unavailable) {
			t.Errorf("%v", err)
		}
		for name, commit := range first.refs {
			if name == "" && commit == "" || CheckCommit(commit) != nil {
				t.Errorf("%q is at %q", name, commit)
			}
		}
	})
}

// Whatever a user gives as a URL: what is accepted means the same to Git, and is no option.
func FuzzURL(f *testing.F) {
	for _, text := range []string{"https://u@example.com:1/a", "git@example.com:a", "ssh://[::1]:22/~a/b", "ext::sh", "-oX=y:a", "http://a/%2e%2e", "http://:/0"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		u, err := ParseURL(text)
		if err != nil {
			return
		}
		again, err := ParseURL(u.String())
		if err != nil || *again != *u {
			t.Errorf("%q is %+v, and then %+v, %v", text, u, again, err)
		}
		_, rest, _ := strings.Cut(u.String(), ":")
		// Git runs a program for "name::address".
		if host, port := u.Address(); strings.HasPrefix(u.String(), "-") || strings.HasPrefix(rest, ":") || host == "" || port == "" {
			t.Errorf("%q is accepted", text)
		}
	})
}
