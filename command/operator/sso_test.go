package operator_test

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/ssopb"
	"waypoint/command/cli"
)

func TestOperatorSSOChangesOnlyWhatIsGiven(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer(ssoService+"GetSettings", &ssopb.GetSettingsResponse{Settings: &ssopb.Settings{Issuer: "https://id.example", ClientId: "wp"}})
	w.Cluster.Answers[ssoService+"SetSettings"] = func(_ context.Context, m proto.Message) (proto.Message, error) {
		request := m.(*ssopb.SetSettingsRequest)
		return &ssopb.SetSettingsResponse{Settings: request.GetSettings(), HasClientSecret: request.GetKeepClientSecret()}, nil
	}
	w.Prints(`
Name           id.example
Issuer         https://id.example
Client ID      wp
Client secret  stored
Web UI         https://ui.example
Redirect URI   http://localhost:9707/login/callback
Redirect URI   https://ui.example/login/callback
Groups claim   groups
Lifetime       12h0m0s
Allow          group:shop=developer:shop,blog
Allow          domain:example.com=viewer
`, "operator", "sso", "-url=https://ui.example/", "-allow=group:shop=developer:shop,blog", "-allow=domain:example.com=viewer")
	w.Succeeds("operator", "sso", "-client-secret=@"+w.WriteFile("secret.txt", "\ufeffhunter2\r\n"))
	if got := w.Cluster.Request(ssoService + "SetSettings").(*ssopb.SetSettingsRequest); got.GetSettings().GetClientSecret() != "hunter2" || got.GetKeepClientSecret() {
		t.Errorf("the request is %v", got)
	}
	rule := &ssopb.Rule{Who: &ssopb.Rule_Group{Group: "ops"}, Role: authpb.Role_ROLE_ADMIN}
	w.Cluster.Answer(ssoService+"GetSettings", &ssopb.GetSettingsResponse{Settings: &ssopb.Settings{Rules: []*ssopb.Rule{rule}}})
	for flag, warns := range map[string]bool{"-allow=group:ops=admin": false, "-allow=group:ops=viewer": true, "-client-id=other": true, "-off": true} {
		code, stdout, stderr := w.Run("operator", "sso", flag)
		if code != 0 || strings.Contains(stderr, "keep their roles") != warns || strings.Contains(stdout, "is off") != (flag == "-off") {
			t.Errorf("%s: exit code %d:\n%s%s", flag, code, stdout, stderr)
		}
	}
	w.Fails(cli.ExitUsage, "has no role", "operator", "sso", "-allow=group:ops=root")
	w.Fails(cli.ExitUsage, "exclude each other", "operator", "sso", "-off", "-name=x")
}
