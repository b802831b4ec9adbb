package notify

import (
	"strings"
	"testing"

	"waypoint/agent/leader/notify/send"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/errs"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// Nothing is sent here: there is no leader's task.
func TestWhoMayAddAndSeeTargets(t *testing.T) {
	f, ctx := rpctest.New(t), t.Context()
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop"}})
	server := f.Serve(New(Config{State: f.State(), Sealer: f.Keyring, ParseURL: send.Describe}))
	admin := notifypb.NewNotifyServiceClient(server.Dial(f.User))
	developer := notifypb.NewNotifyServiceClient(server.Dial(f.UserWith(authpb.Role_ROLE_DEVELOPER, "shop")))
	add := func(api notifypb.NotifyServiceClient, url, project string, events ...string) error {
		_, err := api.AddTarget(ctx, &notifypb.AddTargetRequest{Url: url, Project: project, Events: events})
		return err
	}
	const public, private = "https://example.com/SECRET", "https://127.0.0.1/SECRET"
	rpctest.WantError(t, add(notifypb.NewNotifyServiceClient(server.Dial(f.UserWith(authpb.Role_ROLE_VIEWER))), public, "shop"), errs.PermissionDenied)
	rpctest.WantError(t, add(developer, public, ""), errs.PermissionDenied, "name a project")
	rpctest.WantError(t, add(developer, private, "shop"), errs.PermissionDenied, "not public")
	rpctest.WantError(t, add(developer, public, "shop", "server"), errs.Invalid, "projects have no event")
	must.NoError(t, add(developer, public, "shop"))
	must.NoError(t, add(admin, private, ""))

	for want, api := range []notifypb.NotifyServiceClient{developer, admin} {
		list, err := api.ListTargets(ctx, &notifypb.ListTargetsRequest{})
		must.NoError(t, err)
		if len(list.GetTargets()) != want+1 || strings.Contains(list.String(), "sealed") {
			t.Errorf("the list is %v", list)
		}
	}
	sealed := 0
	for aad, value := range f.Store.Read().Sealed() { // as the rotation of the root key finds them
		if text, _ := f.Keyring.Open(value, aad); strings.HasSuffix(string(text), "SECRET") {
			sealed++
		}
	}
	if rows := f.Store.Read().NotifyTargets(); sealed != 2 || strings.Contains(rows[0].String()+rows[1].String(), "SECRET") {
		t.Errorf("%d URLs are sealed in %v", sealed, rows)
	}
}
