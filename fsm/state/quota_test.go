package state

import (
	"fmt"
	"testing"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
)

func TestQuotasAreNotMultipliedByTokensAndJobs(t *testing.T) {
	s := New()
	e := s.Begin()
	w := e.Command()
	user := func(id, creator string, role authpb.Role, projects ...string) {
		Put(w, &authpb.Token{Id: id, Kind: authpb.TokenKind_TOKEN_KIND_USER, CreatedBy: creator, Role: role, Projects: projects})
	}
	user("root", "bootstrap", authpb.Role_ROLE_ADMIN)
	user("ann", "root", authpb.Role_ROLE_DEVELOPER)
	user("ann's", "ann", authpb.Role_ROLE_DEVELOPER)
	user("shop", "root", authpb.Role_ROLE_ADMIN, "shop")
	user("shop's", "shop", authpb.Role_ROLE_VIEWER, "shop")
	user("0", "ann", authpb.Role_ROLE_VIEWER)
	for n := range 40 {
		user(fmt.Sprint(n+1), fmt.Sprint(n), authpb.Role_ROLE_VIEWER)
	}
	Put(w, &authpb.Token{Id: "deployment", Kind: authpb.TokenKind_TOKEN_KIND_ENTRYPOINT, CreatedBy: "ann"})
	Put(w, &jobpb.Job{Id: "j", CreatedBy: "ann's", Spec: &jobpb.Spec{Project: "shop"}})
	Put(w, &jobpb.Job{Id: "polled", Spec: &jobpb.Spec{Project: "shop"}})
	e.Commit(1, time.Unix(1, 0))
	for id, want := range map[string]string{
		"root": "root", "ann": "ann", "ann's": "ann", "shop": "shop", "shop's": "shop", "deployment": "deployment", "unknown": "unknown",
		"3": "ann", "30": "others", "40": "others",
		commandpb.JobTokenID("j", 1): "ann", commandpb.JobTokenID("polled", 2): "project:shop",
	} {
		if got := s.Read().QuotaOwner(id); got != want {
			t.Errorf("the limits of %s are those of %q, want %q", id, got, want)
		}
	}
}
