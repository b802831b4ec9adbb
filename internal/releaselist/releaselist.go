// Package releaselist reads the list of published releases that "make release" writes. The list has a line for each
// release, and may end with a signature of "ssh-keygen -Y sign":
//
//	0.7.0 https://example.com/v0.7.0 SHA-256-OF-SHA256SUMS SHA-256-OF-install.sh
//	-----BEGIN SSH SIGNATURE-----
//
// It must not know the cluster, and it installs nothing.
package releaselist

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"waypoint/internal/release"
)

const (
	// FileName is the name of the list.
	FileName = "RELEASES"
	// namespace keeps a signature that the key has made for another purpose from counting.
	namespace      = "waypoint-releases"
	signatureStart = "-----BEGIN SSH SIGNATURE-----"

	maxBytes     = 1 << 20
	timeout      = time.Minute
	maxRedirects = 10
)

// entryLine matches a line of the list. Its URL ends up in a command for a shell, so it has only plain characters.
var entryLine = regexp.MustCompile(
	`^(\d+\.\d+\.\d+(?:-[\w.]+)?) (https?://[\w.:~%+/-]+) ([0-9a-f]{64}) ([0-9a-f]{64})(?: .*)?$`)

// Entry is a published release.
type Entry struct {
	Name string // such as "0.7.0"
	URL  string // of the folder with its files
	// Sums and Installer are the SHA-256 hashes of its SHA256SUMS and its install.sh.
	Sums, Installer string
}

// List has the entries in the order of their lines.
type List []Entry

// RefusalError is about a file that has arrived, but that the publisher does not vouch for.
type RefusalError string

func (e RefusalError) Error() string { return string(e) }

// Parse reads a list that one of the publisher's public keys has signed. Commas separate the keys, each of which is in
// base64, as in the second field of a .pub file. Without keys, the list needs no signature.
func Parse(text []byte, keys string) (List, error) {
	body, _, isSigned := bytes.Cut(text, []byte(signatureStart))
	switch {
	case keys == "":
	case !isSigned:
		return nil, RefusalError("the list of releases is not signed")
	default:
		if err := verify(body, text[len(body):], keys); err != nil {
			return nil, RefusalError("the list of releases was not signed by the publisher of this program: " + err.Error())
		}
	}

	var list List
	for line := range strings.Lines(string(body)) {
		// Later releases may add lines of other kinds, and more fields.
		if fields := entryLine.FindStringSubmatch(strings.TrimSpace(line)); fields != nil {
			list = append(list, Entry{fields[1], strings.TrimSuffix(fields[2], "/"), fields[3], fields[4]})
		}
	}
	return list, nil
}

func verify(body, armored []byte, keys string) error {
	signature, err := sshsig.Unarmor(armored)
	if err != nil {
		return err
	}

	signer := base64.StdEncoding.EncodeToString(signature.PublicKey.Marshal())
	if !slices.Contains(strings.Split(keys, ","), signer) {
		return fmt.Errorf("it does not know the key %s", ssh.FingerprintSHA256(signature.PublicKey))
	}
	return sshsig.Verify(bytes.NewReader(body), signature, signature.PublicKey, signature.HashAlgorithm, namespace)
}

// Find returns the entry of a release. A list without it is older than that release, and may hide later ones too.
func (l List) Find(name string) (Entry, error) {
	for _, e := range l {
		if e.Name == name {
			return e, nil
		}
	}
	return Entry{}, RefusalError("the list of releases is older than release " + name)
}

// Next returns the release to which another one should be upgraded, and false if there is none. That is the newest one of
// the next minor release, because a cluster cannot skip one. Releases with a suffix such as "-rc1" do not count.
func (l List) Next(own string) (next Entry, found bool) {
	for _, e := range l {
		if strings.Contains(e.Name, "-") || !release.IsOlder(own, e.Name) {
			continue
		}
		series, best := release.Series(e.Name), release.Series(next.Name)
		isNewerPatch := series == best && release.IsOlder(next.Name, e.Name)
		isBetterSeries := series != release.Series(own) && (best == release.Series(own) || series < best)
		if !found || isNewerPatch || isBetterSeries {
			next, found = e, true
		}
	}
	return next, found
}

// URLBeside returns the address of the newest list, which is beside the folders of the releases.
func URLBeside(releaseURL string) string {
	scheme, rest, _ := strings.Cut(strings.TrimSuffix(releaseURL, "/"), "://")
	if at := strings.LastIndexByte(rest, '/'); at >= 0 {
		rest = rest[:at]
	}
	return scheme + "://" + rest + "/" + FileName
}

// Fetch downloads and parses a list. The request tells nothing about the cluster or its release.
func Fetch(ctx context.Context, url, keys string) (List, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Close = true // The next request is a week away.
	response, err := (&http.Client{Timeout: timeout, CheckRedirect: CheckRedirect}).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers with status %d", url, response.StatusCode)
	}

	text, err := io.ReadAll(io.LimitReader(response.Body, maxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxBytes {
		return nil, fmt.Errorf("%s has more than %d MiB", url, maxBytes>>20)
	}
	return Parse(text, keys)
}

// CheckRedirect keeps a download on HTTPS, because nothing else protects a release that is not signed.
func CheckRedirect(next *http.Request, earlier []*http.Request) error {
	switch {
	case earlier[0].URL.Scheme == "https" && next.URL.Scheme != "https":
		return errors.New("the server redirects to an address without HTTPS")
	case len(earlier) >= maxRedirects:
		return errors.New("the server redirects too often")
	}
	return nil
}
