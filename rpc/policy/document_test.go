package policy_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	_ "waypoint/api/catalogpb"
	_ "waypoint/api/clusterpb"
	_ "waypoint/api/configpb"
	_ "waypoint/api/debugpb"
	_ "waypoint/api/deploymentpb"
	_ "waypoint/api/entrypointpb"
	_ "waypoint/api/execpb"
	_ "waypoint/api/historypb"
	_ "waypoint/api/hostnamepb"
	_ "waypoint/api/imagepb"
	_ "waypoint/api/jobpb"
	_ "waypoint/api/loghistorypb"
	_ "waypoint/api/logspb"
	_ "waypoint/api/nodepb"
	_ "waypoint/api/outdatedpb"
	_ "waypoint/api/passkeypb"
	"waypoint/api/policypb"
	_ "waypoint/api/projectpb"
	_ "waypoint/api/recipepb"
	_ "waypoint/api/runnerpb"
	_ "waypoint/api/ssopb"
	_ "waypoint/api/trashpb"
	_ "waypoint/api/updatepb"
	_ "waypoint/api/uploadpb"
	_ "waypoint/api/usagepb"
	_ "waypoint/api/workspacepb"
	"waypoint/internal/access"
	"waypoint/rpc/policy"
	"waypoint/test/must"
)

// document is the page that shows people who may call what.
const document = "../../docs/reference/rights.md"

var update = flag.Bool("update", false, "write the table in "+document+" instead of checking it")

func TestTheDocumentShowsWhoMayCallWhat(t *testing.T) {
	page, err := os.ReadFile(document)
	must.NoError(t, err)
	const begin, end = "<!-- generated: rights -->\n", "<!-- end -->"
	before, rest, found := strings.Cut(string(page), begin)
	_, after, ended := strings.Cut(rest, end)
	if !found || !ended {
		t.Fatalf("%s has no lines %q and %q", document, begin, end)
	}
	want := before + begin + markdown(t) + end + after
	if *update {
		must.NoError(t, os.WriteFile(document, []byte(want), 0o644))
	} else if string(page) != want {
		t.Errorf("%s does not show the table of rights: run `make generate`", document)
	}
}

// markdown returns the table: a row for all methods that the same callers may call.
func markdown(t *testing.T) string {
	table, err := policy.Load()
	must.NoError(t, err)
	rows := map[string]methodsByService{}
	for _, name := range table.Methods() {
		service, method, _ := strings.Cut(strings.TrimPrefix(name, "/"), "/")
		if !strings.HasPrefix(service, "waypoint.") || service == "waypoint.node.NodeService" {
			continue // between servers, and the standard ones
		}
		service = service[strings.LastIndex(service, ".")+1:]
		who := callers(table.Lookup(name))
		if rows[who] == nil {
			rows[who] = methodsByService{}
		}
		rows[who][service] = append(rows[who][service], method)
	}
	var b strings.Builder
	b.WriteString("| callers | services and methods |\n|---|---|\n")
	for _, who := range slices.Sorted(maps.Keys(rows)) {
		fmt.Fprintf(&b, "| %s | %s |\n", who, rows[who])
	}
	return b.String()
}

type methodsByService map[string][]string

// String returns a list such as "Auth: Invite, ListTokens; Cluster: Members".
func (m methodsByService) String() string {
	var lists []string
	for _, service := range slices.Sorted(maps.Keys(m)) {
		lists = append(lists, service+": "+strings.Join(m[service], ", "))
	}
	return strings.Join(lists, "; ")
}

// callers names who may call a method: users by their roles.
func callers(rule *policypb.Policy) string {
	if policy.Open(rule) {
		return "everybody"
	}
	var list []string
	for _, caller := range rule.GetCallers() {
		if caller != policypb.Caller_CALLER_USER {
			list = append(list, strings.ToLower(strings.TrimPrefix(caller.String(), "CALLER_")))
			continue
		}
		for _, role := range access.Roles() {
			if slices.Contains(access.Rights(role), rule.GetRight()) {
				list = append(list, access.RoleName(role))
			}
		}
	}
	return strings.Join(list, ", ")
}
