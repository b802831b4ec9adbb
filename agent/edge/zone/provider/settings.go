package provider

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"waypoint/api/clusterpb"
)

// Cloudflare is the value of Settings.Provider that is not a program.
const Cloudflare = "cloudflare"

const (
	maxNames      = 50  // the limit of clusterpb.DNSProvider.Names
	maxNameLength = 230 // in bytes; it leaves room for the label of the ownership records
)

// Settings are the part of a server's configuration that is about the DNS provider.
type Settings struct {
	Provider      string // Cloudflare, the absolute path of a program, or "" for none
	Token         string
	Names         string // separated by commas
	CloudflareURL string // replaces the address of Cloudflare's API, unless it is ""
}

// names returns the names in their canonical form, sorted, each once.
func (s Settings) names() (names []string) {
	for name := range strings.FieldsSeq(strings.ReplaceAll(s.Names, ",", " ")) {
		names = append(names, strings.ToLower(strings.TrimSuffix(name, ".")))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Public returns what the cluster may know of the settings, or nil if there is no provider.
func (s Settings) Public() *clusterpb.DNSProvider {
	if s.Provider == "" {
		return nil
	}
	return &clusterpb.DNSProvider{Name: s.Provider, Names: s.names()}
}

// Check calls wrong for each mistake. It never passes the token on.
func (s Settings) Check(wrong func(flag, value, problem string)) {
	names := s.names()
	isUnused := s.Provider == "" && s.Token == "" && len(names) == 0
	if !isUnused && s.Provider != Cloudflare && !filepath.IsAbs(s.Provider) {
		wrong("dns-provider", s.Provider, "the DNS provider must be cloudflare, or the absolute path of a program")
	}
	if s.Provider == Cloudflare && (s.Token == "" || strings.ContainsFunc(s.Token, unicode.IsSpace)) {
		wrong("dns-token", "", "Cloudflare needs an API token, which has no spaces")
	}
	if s.Provider == Cloudflare && len(names) == 0 {
		wrong("dns-names", "", "Cloudflare needs the names that should lead to the servers")
	}
	if len(names) > maxNames {
		wrong("dns-names", s.Names, fmt.Sprintf("give at most %d names, and let others be CNAMEs of them", maxNames))
	}
	valid := regexp.MustCompile(`^(\*\.)?([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z][a-z0-9-]*$`)
	for _, name := range names {
		if !valid.MatchString(name) || len(name) > maxNameLength {
			wrong("dns-names", s.Names, fmt.Sprintf("%q is not an ASCII name like example.com or *.apps.example.com", name))
		}
	}
}
