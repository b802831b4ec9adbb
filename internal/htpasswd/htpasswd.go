// Package htpasswd reads the files of Apache's htpasswd, which nginx uses too, and checks passwords against their
// hashes. It must not know HTTP, and leaves it to callers to limit how often they check.
package htpasswd

import (
	"crypto/sha1"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/GehirnInc/crypt"
	"github.com/GehirnInc/crypt/apr1_crypt"
	"github.com/GehirnInc/crypt/sha256_crypt"
	"github.com/GehirnInc/crypt/sha512_crypt"
	"golang.org/x/crypto/bcrypt"
)

// Limits that keep a check to about a second.
const (
	maxCost     = 14 // the highest cost of bcrypt; "caddy hash-password" uses this cost
	maxRounds   = 500_000
	maxPassword = 255 // bytes, as in htpasswd
)

// hashForm matches the hashes of htpasswd -B, -m, -2, -5 and -s. Its groups are the cost of bcrypt and the rounds
// of SHA-2.
const hashForm = `^(?:\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}` +
	`|\$apr1\$[^$]{1,8}\$[./A-Za-z0-9]{22}` +
	`|\$[56]\$(?:rounds=([1-9]\d{3,8})\$)?[^$=]{1,16}\$(?:[./A-Za-z0-9]{43}){1,2}` +
	`|\{SHA\}[+/A-Za-z0-9]{27}=)$`

// Hash is the hash of a password, in a form that Parse accepts.
type Hash string

// Parse returns the hashes by user, of whom there is at least one. A line is USER:HASH or USER:HASH:COMMENT, is
// empty, or begins with "#". Errors name the line and never quote it, since it may have a password.
func Parse(text string) (map[string]Hash, error) {
	form := regexp.MustCompile(hashForm)
	users := map[string]Hash{}
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		user, rest, found := strings.Cut(line, ":")
		hash, _, _ := strings.Cut(rest, ":")
		switch {
		case !found || user == "":
			return nil, fmt.Errorf(`line %d is not USER:HASH: make one with "htpasswd -nB USER"`, i+1)
		case users[user] != "":
			return nil, fmt.Errorf("line %d repeats a user: remove one of the lines", i+1)
		}
		if err := checkForm(form.FindStringSubmatch(hash)); err != nil {
			return nil, fmt.Errorf(`line %d %w: make it again with "htpasswd -nB USER"`, i+1, err)
		}
		users[user] = Hash(hash)
	}
	if len(users) == 0 {
		return nil, errors.New(`there is no user: make a line with "htpasswd -nB USER"`)
	}
	return users, nil
}

// checkForm checks the groups that hashForm has matched, which are nil if it has not matched.
func checkForm(groups []string) error {
	if groups == nil {
		return errors.New("has no hash of bcrypt, MD5 (apr1) or SHA")
	}
	if cost, err := strconv.Atoi(groups[1]); err == nil && (cost < bcrypt.MinCost || cost > maxCost) {
		return fmt.Errorf("has the cost %d, which must be from %d to %d", cost, bcrypt.MinCost, maxCost)
	}
	if rounds, err := strconv.Atoi(groups[2]); err == nil && rounds > maxRounds {
		return fmt.Errorf("has %d rounds, and at most %d are possible", rounds, maxRounds)
	}
	return nil
}

// Matches reports whether the hash is that of a password. It is slow on purpose.
func (h Hash) Matches(password string) bool {
	var computed string
	switch hash := string(h); {
	case len(password) > maxPassword:
		return false
	case strings.HasPrefix(hash, "$2"):
		return bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
	case strings.HasPrefix(hash, apr1_crypt.MagicPrefix):
		computed = h.rehash(apr1_crypt.New(), password)
	case strings.HasPrefix(hash, sha256_crypt.MagicPrefix):
		computed = h.rehash(sha256_crypt.New(), password)
	case strings.HasPrefix(hash, sha512_crypt.MagicPrefix):
		computed = h.rehash(sha512_crypt.New(), password)
	default:
		sum := sha1.Sum([]byte(password))
		computed = "{SHA}" + base64.StdEncoding.EncodeToString(sum[:])
	}
	return subtle.ConstantTimeCompare([]byte(computed), []byte(h)) == 1
}

// rehash hashes a password with the salt and rounds of h. Crypter.Verify would misread a short salt after rounds.
func (h Hash) rehash(method crypt.Crypter, password string) string {
	salt := h[:strings.LastIndexByte(string(h), '$')]
	computed, _ := method.Generate([]byte(password), []byte(salt)) // after an error it is "", which matches no hash
	return computed
}
