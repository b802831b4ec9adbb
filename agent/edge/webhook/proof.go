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

// proof finds out whether a message comes from somebody who knows the secret. The caller writes the
// message's body to the proof, and then calls check.
type proof struct {
	request  *http.Request
	secret   []byte
	body     hash.Hash // the HMAC of the body alone
	standard hash.Hash // the HMAC of the Standard Webhooks specification; nil if the message has no such signature
	hasKey   bool      // the secret has the form of a Standard Webhooks key
}

func newProof(r *http.Request, secret []byte) *proof {
	p := &proof{request: r, secret: secret, body: hmac.New(sha256.New, secret)}
	if r.Header.Get("Webhook-Signature") != "" { // GitLab sends this header if it has a signing token.
		encoded, isToken := strings.CutPrefix(string(secret), "whsec_")
		key, err := base64.StdEncoding.DecodeString(encoded)
		p.standard = hmac.New(sha256.New, key)
		p.hasKey = isToken && err == nil && len(key) > 0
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

// check returns an error for the sender unless the message has a valid proof. One valid proof is enough, because
// Git hosts send several proofs, which may be made with different secrets.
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
	headers := []string{"X-Hub-Signature-256", "X-Hub-Signature", "X-Gitea-Signature", "X-Forgejo-Signature"}
	for _, name := range headers {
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
	want := sha256.Sum256(p.secret) // Hashes have equal lengths, so comparing them does not reveal a length.
	for _, text := range []string{p.request.Header.Get("X-Gitlab-Token"), password} {
		if given := sha256.Sum256([]byte(text)); hmac.Equal(given[:], want[:]) {
			return true
		}
	}
	return false
}
