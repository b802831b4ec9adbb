package sso

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode"

	"waypoint/api/ssopb"
	"waypoint/internal/shorten"
)

const (
	maxName = 128 // bytes; the limit of a token's subject
	google  = "https://accounts.google.com"
)

// Person is what the provider says of somebody.
type Person struct {
	ID     string // at the provider; it never changes
	Name   string // the verified address, or else one like "unverified:ann#3f9a1c20b7"
	Email  string // empty unless the provider has verified it
	Groups []string

	tooManyGroups bool // the provider has left them out
}

// claims are the claims of an ID token or of the userinfo endpoint.
type claims map[string]any

func (c claims) text(name string) string {
	text, _ := c[name].(string)
	return text
}

// find returns a claim, also one inside of others: "realm_access.roles". Names that are URLs contain dots themselves.
func (c claims) find(name string) any {
	if value, ok := c[name]; ok {
		return value
	}
	outer, rest, _ := strings.Cut(name, ".")
	if inner, ok := c[outer].(map[string]any); ok {
		return claims(inner).find(rest)
	}
	return nil
}

// lacks reports whether the rules ask for something of which the claims say nothing.
func (c claims) lacks(s *ssopb.Settings) bool {
	groups, email := needs(s)
	lacksGroups := groups && c.find(GroupsClaim(s)) == nil && !c.refers(GroupsClaim(s))
	lacksEmail := email && c["email_verified"] == nil
	return lacksGroups || lacksEmail
}

// refers reports whether a claim is left out for its size, as Entra ID does with more than 200 groups.
func (c claims) refers(name string) bool { return c.find("_claim_names."+name) != nil }

// add adds the claims that are missing. An address and whether it is verified must come from the same answer.
func (c claims) add(more claims) {
	if c["email_verified"] == nil {
		delete(c, "email")
	} else {
		delete(more, "email")
	}
	for name, value := range more {
		if c[name] == nil {
			c[name] = value
		}
	}
}

func (c claims) person(s *ssopb.Settings) Person {
	p := Person{
		ID:            printable(c.text("sub"), 255),
		Email:         c.email(s.GetIssuer()),
		tooManyGroups: c.refers(GroupsClaim(s)),
	}
	p.Name = printable(p.Email, maxName)
	if p.Name == "" {
		p.Name = unverifiedName(cmp.Or(c.text("preferred_username"), p.ID), s.GetIssuer(), c.text("sub"))
	}
	switch groups := c.find(GroupsClaim(s)).(type) {
	case string: // some providers send a single one like this
		p.Groups = []string{groups}
	case []any:
		for _, group := range groups {
			if name, ok := group.(string); ok {
				p.Groups = append(p.Groups, name)
			}
		}
	}
	return p
}

// email returns the address if the provider vouches for it.
func (c claims) email(issuer string) string {
	address := c.text("email")
	verified := c["email_verified"] == true || c["email_verified"] == "true"
	// A private Google account can have a company's address, and stays "verified" when its owner leaves the company.
	private := issuer == google && c.text("hd") == "" && domainOf(address) != "gmail.com"
	if !verified || private || domainOf(address) == "" {
		return ""
	}
	return address
}

// describe says what the provider has sent about the person, as far as the rules ask for it.
func (p Person) describe(s *ssopb.Settings) string {
	var found []string
	groups, email := needs(s)
	switch {
	case !groups:
	case p.tooManyGroups:
		found = append(found,
			"no groups because there are too many (have it send only those assigned to the application)")
	case len(p.Groups) == 0:
		found = append(found, fmt.Sprintf("no groups in the claim %q", GroupsClaim(s)))
	default:
		found = append(found, "the groups "+printable(strings.Join(p.Groups, ", "), 500))
	}
	switch {
	case !email:
	case p.Email == "":
		found = append(found, "no verified e-mail address")
	default:
		found = append(found, "the address "+p.Name)
	}
	return "the provider has sent " + strings.Join(found, " and ")
}

// printable returns at most limit bytes of a provider's text, with nothing that steers a terminal.
func printable(text string, limit int) string {
	text = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
	return shorten.Bytes(text, limit)
}

// unverifiedName names a person without a verified address. People may choose their user names, so only the hash
// tells them apart. "#" and spaces are replaced, so that a user name cannot seem to end in somebody else's hash.
func unverifiedName(user, issuer, subject string) string {
	const prefix = "unverified:"
	hash := sha256.Sum256(fmt.Appendf(nil, "%d:%s%s", len(issuer), issuer, subject))
	suffix := fmt.Sprintf("#%x", hash[:5])
	user = printable(user, maxName-len(prefix)-len(suffix))
	return prefix + strings.NewReplacer("#", "_", " ", "_").Replace(user) + suffix
}
