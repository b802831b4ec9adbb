package sso

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/ssopb"
	"waypoint/errs"
	"waypoint/internal/access"
	"waypoint/test/must"
)

func settingsWith(t *testing.T, issuer string, rules ...string) *ssopb.Settings {
	s := &ssopb.Settings{Issuer: issuer, ClientId: "waypoint"}
	for _, text := range rules {
		rule, err := ParseRule(text)
		must.NoError(t, err)
		s.Rules = append(s.Rules, rule)
	}
	return s
}

// The claims have the forms that the providers document. Nothing is dialed.
func TestClaimsResultInRights(t *testing.T) {
	const ann, other = `"email":"ann@work.example","email_verified":true`, "https://id.example"
	const hash = "#0b830f8ba6" // of the subject 1 at the other issuer
	tests := []struct{ name, issuer, claim, claims, want string }{
		{"the highest role", other, "", ann + `,"groups":["shop","ops"]`, "ann@work.example admin"},
		{"projects add up", other, "", ann + `,"groups":["shop","cn=blog,o=x"]`, "ann@work.example developer blog shop"},
		{"a single group", other, "", `"groups":"shop"`, "unverified:1" + hash + " developer shop"},
		{"groups are exact", other, "", `"groups":["OPS",7]`, "sent the groups OPS and no verified e-mail"},
		{"nobody by default", other, "", `"name":"x"`, `no groups in the claim "groups"`},
		{"a domain", other, "", `"email":"Ann@Work.Example","email_verified":"true"`, "Ann@Work.Example viewer"},
		{"an address", other, "", `"email":"Bob@gmail.com","email_verified":true`, "Bob@gmail.com developer"},
		{"not verified", other, "", `"email":"ann@work.example","email_verified":false`, "unverified:1" + hash + " has no role"},
		{"a subdomain", other, "", `"email":"ann@x.work.example","email_verified":true`, "has no role"},
		{"two domains", other, "", `"email":"a@x.example@work.example","email_verified":true`, "has no role"},
		{"the Kelvin sign", other, "", `"email":"ann@wor\u212a.example","email_verified":true`, "has no role"},
		{"a name is text", other, "", `"preferred_username":"a\u001b[2J\n","groups":["ops"]`, "unverified:a?[2J?" + hash + " admin"},
		{"a name like an address", other, "", `"preferred_username":"ann@work.example","groups":["ops"]`, "unverified:ann@work.example" + hash + " admin"},
		{"a long name", other, "", `"groups":["ops"],"preferred_username":"` + strings.Repeat("a", 200) + `"`, "unverified:" + strings.Repeat("a", 103) + "..." + hash + " admin"},
		{"a name with a hash", other, "", `"preferred_username":"ann#0123456789 ","groups":["ops"]`, "unverified:ann_0123456789_" + hash + " admin"},
		{"Google Workspace", google, "", ann + `,"hd":"work.example"`, "ann@work.example viewer"},
		{"Google, a private account", google, "", ann, "has no role"},
		{"Google, Gmail", google, "", `"email":"bob@gmail.com","email_verified":true`, "bob@gmail.com developer"},
		{"Entra ID, app roles", other, "roles", `"preferred_username":"ann@corp","email":"ceo@work.example","roles":["ops"]`, "unverified:ann@corp" + hash + " admin"},
		{"Entra ID, an address", other, "", `"email":"ann@work.example"`, "has no role"},
		{"Entra ID, overage", other, "", `"_claim_names":{"groups":"src1"}`, "there are too many"},
		{"Keycloak, realm roles", other, "realm_access.roles", `"realm_access":{"roles":["ops"]}`, "unverified:1" + hash + " admin"},
		{"a claim that is a URL", other, "https://x.example/groups", `"https://x.example/groups":["ops"]`, "unverified:1" + hash + " admin"},
	}
	for _, tt := range tests {
		s := settingsWith(t, tt.issuer, "domain:work.example=viewer", "group:shop=developer:shop", "group:cn=blog,o=x=developer:shop,blog",
			"group:ops=admin", "email:bob@gmail.com=developer")
		s.GroupsClaim = tt.claim
		var c claims
		must.NoError(t, json.Unmarshal([]byte(`{"sub":"1",`+tt.claims+"}"), &c))
		p := c.person(s)
		rights, err := Rights(s, p)
		got := strings.Join(append([]string{p.Name, access.RoleName(rights.GetRole())}, rights.GetProjects()...), " ")
		if err == nil && got != tt.want || err != nil && !(errs.Is(err, errs.PermissionDenied) && strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: got %q, %v; want %q", tt.name, got, err, tt.want)
		}
	}
}

func TestSettingsThatCannotWorkAreRefused(t *testing.T) {
	for _, rule := range []string{"", "ops=admin", "group:ops", "group:=admin", "group:ops=root", "group:ops=admin:shop", "group:ops=viewer:", "email:ann=viewer", "domain:*=viewer", "email:*@x.example=viewer",
		"group:ops=admin@staging", "group:ops=viewer@", "group:ops=viewer@*", "group:ops=viewer@a*b", "group:ops=viewer@staging:shop"} {
		if _, err := ParseRule(rule); !errs.Is(err, errs.Invalid) {
			t.Errorf("rule %q: %v", rule, err)
		}
	}
	for want, change := range map[string]*ssopb.Settings{
		"loopback only":     {Issuer: "http://id.example"},
		"is not a URL":      {Issuer: "https://ann:secret@id.example"},
		"without a path":    {Url: "https://ui.example/login"},
		"is not like https": {Url: "http://ui.example"},
		"no certificate":    {IssuerCa: "ca.pem"},
		"out of range":      {Lifetime: durationpb.New(31 * 24 * time.Hour)},
		"names no group":    {Rules: []*ssopb.Rule{{}}},
	} {
		s := settingsWith(t, "https://id.example", "group:ops=admin")
		must.NoError(t, Check(s))
		proto.Merge(s, change)
		if err := Check(s); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v", change, err)
		}
	}
	if Check(settingsWith(t, "https://id.example")) == nil {
		t.Error("settings without rules are accepted")
	}
}

func TestEndpointsNeedTLS(t *testing.T) {
	for _, tt := range []struct {
		issuer, endpoint string
		allowed          bool
	}{
		{"https://id.example", "https://keys.example/", true}, {"http://localhost:1", "http://127.0.0.1:1/keys", true},
		{"https://id.example", "http://id.example/", false}, {"https://id.example", "http://127.0.0.1:1/", false},
		{"http://localhost:1", "http://id.example/", false}, {"https://id.example", "javascript:alert(1)", false}, {"https://id.example", "", false},
	} {
		if err := checkEndpoint(&ssopb.Settings{Issuer: tt.issuer}, tt.endpoint); (err == nil) != tt.allowed {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}

func FuzzParseRule(f *testing.F) {
	f.Add("group:cn=a:b,o=x=developer:shop,blog")
	f.Add("email:ann@example.com=admin")
	f.Fuzz(func(t *testing.T, text string) {
		rule, err := ParseRule(text)
		if err == nil && FormatRule(rule) != text || err != nil && !errs.Is(err, errs.Invalid) {
			t.Errorf("%q: %v, %v", text, rule, err)
		}
	})
}
