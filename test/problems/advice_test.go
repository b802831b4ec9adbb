package problems_test

import (
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/deploymentpb"
	"waypoint/rpc/diagnosis/problems"
)

// withoutButton says for each kind whose example has no button why the UI cannot help.
func withoutButton() map[problems.Kind]string {
	const needsSSH = "it needs SSH"
	return map[problems.Kind]string{
		problems.MachineOff: needsSSH, problems.MixedCPUs: needsSSH, problems.SystemOutdated: needsSSH,
		problems.ReleaseAvailable: needsSSH, problems.FailoverMemory: needsSSH,
		problems.ClockDiffers: needsSSH, problems.RunnerLost: needsSSH, problems.DNSProviderFails: needsSSH,
		problems.DNSProviderDiffers: needsSSH, problems.LogsDeleted: needsSSH, problems.DiskFull: needsSSH,
		problems.PausedForDisk: needsSSH, problems.DiskExhausted: needsSSH, problems.MachineImpaired: needsSSH,
		problems.NetworkImpaired: "the fix depends on the machine's own firewall and routes",
	}
}

// todos returns the HTML under each "What to do" of the start page.
func (u user) todos() string {
	todo := regexp.MustCompile(`(?s)class="todo".*?</(li|dd)>`)
	return strings.Join(todo.FindAllString(u.get("/").Body.String(), -1), "\n")
}

// buttons returns the addresses to which the buttons in some HTML lead.
func buttons(todos string) (paths []string) {
	for _, match := range regexp.MustCompile(`(?:href|action)="(.*?)"`).FindAllStringSubmatch(todos, -1) {
		paths = append(paths, html.UnescapeString(match[1]))
	}
	return paths
}

func TestEachKindHasAButtonOrAReason(t *testing.T) {
	for kind, x := range examples() {
		t.Run(string(kind), func(t *testing.T) {
			w := newWorld(t)
			x.raise(w)
			admin := w.login(w.User)
			found := admin.ask(nil).GetProblems()
			i := slices.IndexFunc(found, func(p *deploymentpb.Problem) bool { return p.GetKey() == x.key })
			advice, reason, todos := found[i].GetAdvice(), withoutButton()[kind], admin.todos()
			switch hasAction := len(advice.GetActions()) > 0; {
			case !hasAction && reason == "":
				t.Fatal("give the problem advice with an action, or add the reason to withoutButton")
			case hasAction && reason != "":
				t.Fatal("the problem has an action: remove it from withoutButton")
			case len(buttons(todos)) < len(advice.GetActions()):
				t.Errorf("the page lacks buttons for %v:\n%s", advice.GetActions(), todos)
			case strings.Contains(reason, "SSH") && !strings.Contains(todos, "data-copy"):
				t.Errorf("the page has no command to copy:\n%s", todos)
			}
			for _, role := range []authpb.Role{authpb.Role_ROLE_VIEWER, authpb.Role_ROLE_DEVELOPER} {
				other := w.login(w.UserWith(role))
				for _, path := range buttons(other.todos()) {
					if other.get(path).Code == http.StatusForbidden {
						t.Errorf("the role %s has a button for %s, and may not open that", role, path)
					}
				}
			}
		})
	}
}

func TestButtonsLeadToTheSubjectAndReplaceTheCommand(t *testing.T) {
	for kind, want := range map[problems.Kind]string{
		problems.AppInMaintenance:   "/p/shop/web/maintenance/end",
		problems.CertificateMissing: "/projects/shop/domains",
		problems.WorkspaceHeld:      "/jobs/7",
		problems.MachineDrained:     "/machines/c/resume",
		problems.ServerDrained:      "/cluster/servers/b/resume",
		problems.PatchingOff:        "/cluster/patch/window",
	} {
		w := newWorld(t)
		examples()[kind].raise(w)
		todos := w.login(w.User).todos()
		if !slices.Contains(buttons(todos), want) || strings.Contains(todos, "waypoint ") {
			t.Errorf("%s: want a button for %s, and no command, in:\n%s", kind, want, todos)
		}
	}
}

func TestAViewerReadsTheRemedyInPlaceOfAButton(t *testing.T) {
	w := newWorld(t)
	examples()[problems.AppInMaintenance].raise(w)
	todos := w.login(w.UserWith(authpb.Role_ROLE_VIEWER)).todos()
	if len(buttons(todos)) > 0 || !strings.Contains(todos, "waypoint maintenance off") {
		t.Errorf("a viewer gets:\n%s", todos)
	}
}
