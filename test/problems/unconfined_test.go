package problems_test

import (
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/projectpb"
	"waypoint/internal/allowance"
)

func TestAnOlderProjectIsAProblemOnlyWhileALimitedTokenCanLeaveIt(t *testing.T) {
	w := newWorld(t)
	admin := w.login(w.User)
	add := func(token *authpb.Token, role authpb.Role) {
		token.Kind = authpb.TokenKind_TOKEN_KIND_USER
		token.Role = role
		put(w, token)
	}
	const developer = authpb.Role_ROLE_DEVELOPER
	add(&authpb.Token{Id: "viewer", Projects: []string{"shop"}}, authpb.Role_ROLE_VIEWER)
	add(&authpb.Token{Id: "unlimited"}, developer)
	add(&authpb.Token{Id: "other", Projects: []string{"bank"}}, developer)
	add(&authpb.Token{Id: "expired", Projects: []string{"shop"}, ExpiresAt: in(-day)}, developer)
	add(&authpb.Token{Id: "revoked", Projects: []string{"shop"}, RevokedAt: in(-day)}, developer)
	admin.sees(nil)

	add(&authpb.Token{Id: "staging", Workspaces: []string{"staging"}}, developer)
	remedy := "waypoint project deny -project=shop " + strings.Join(allowance.OfConfined(), " ")
	if text := admin.status(); !strings.Contains(text, remedy) {
		t.Errorf("the status lacks the command:\n%s", text)
	}
	request := &projectpb.AllowRequest{Project: "shop", Allow: []string{allowance.RunnerUser}}
	w.Do(&commandpb.Command_ProjectAllow{ProjectAllow: &commandpb.ProjectAllow{Request: request}})
	admin.sees(nil)
}
