package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// maxSkew is how far the time in a signature may be from this server's.
const maxSkew = 5 * time.Minute

// proof finds out whether a message comes from somebody who knows the secret. The message's body is
// written to it.
type proof struct {
	request  *http.Request
	secret   []byte
	body     hash.Hash // signs the body
	standard hash.Hash // signs as the Standard Webhooks specification says; nil: the message does not
	hasKey   bool      // the secret is a key for standard
}

func newProof(r *http.Request, secret []byte) *proof {
	p := &proof{request: r, secret: secret, body: hmac.New(sha256.New, secret)}
	if r.Header.Get("Webhook-Signature") != "" { // GitLab with a signing token
		encoded, isToken := strings.CutPrefix(string(secret), "whsec_")
		key, err := base64.StdEncoding.DecodeString(encoded)
		p.standard, p.hasKey = hmac.New(sha256.New, key), isToken && err == nil && len(key) > 0
		fmt.Fprintf(p.standard, "%s.%s.", r.Header.Get("Webhook-Id"), r.Header.Get("Webhook-Timestamp"))
	}
	return p
}

// Write implements io.Writer.
func (p *proof) Write(body []byte) (int, error) {
	if p.standard != nil {
		p.standard.Write(body)
	}
	return p.body.Write(body)
}

// check returns an error for the sender unless the message has a proof. One is enough: hosts send
// several, also of different secrets.
func (p *proof) check(now time.Time) error {
	if (p.signsBody() || p.hasSecret()) && len(p.secret) > 0 {
		return nil
	}
	if !p.signsStandard() {
		return errors.New("no project of this name has this secret")
	}
	sent, err := strconv.ParseInt(p.request.Header.Get("Webhook-Timestamp"), 10, 64)
	if err != nil || now.Sub(time.Unix(sent, 0)).Abs() > maxSkew {
		return errors.New("the time of the signature is more than 5 minutes from this server's: check both clocks")
	}
	return nil
}

// signsBody checks the signatures of GitHub, Bitbucket, Gitea and Forgejo.
func (p *proof) signsBody() bool {
	sum := p.body.Sum(nil)
	for _, name := range []string{"X-Hub-Signature-256", "X-Hub-Signature", "X-Gitea-Signature", "X-Forgejo-Signature"} {
		given, err := hex.DecodeString(strings.TrimPrefix(p.request.Header.Get(name), "sha256="))
		if err == nil && hmac.Equal(given, sum) {
			return true
		}
	}
	return false
}

func (p *proof) signsStandard() bool {
	if !p.hasKey {
		return false
	}
	want := "v1," + base64.StdEncoding.EncodeToString(p.standard.Sum(nil))
	for given := range strings.FieldsSeq(p.request.Header.Get("Webhook-Signature")) {
		if hmac.Equal([]byte(given), []byte(want)) {
			return true
		}
	}
	return false
}

// hasSecret checks GitLab's secret token, and the password with which Azure DevOps logs in.
func (p *proof) hasSecret() bool {
	_, password, _ := p.request.BasicAuth()
	want := sha256.Sum256(p.secret) // hashes are of equal length
	for _, text := range []string{p.request.Header.Get("X-Gitlab-Token"), password} {
		if given := sha256.Sum256([]byte(text)); hmac.Equal(given[:], want[:]) {
			return true
		}
	}
	return false
}
