package secrets

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"waypoint/api/projectpb"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/generate"
	"waypoint/test/must"
)

const isNew = "a new value"

func password(length int) generate.Recipe {
	return generate.Recipe{Kind: generate.Password, Length: length}
}

// holding returns what a cluster answers that has data, and one secret with the value "old".
func holding(name, recipe string, renew bool) *projectpb.GetSecretsResponse {
	values := []*projectpb.SecretValue{{Recipe: recipe, Text: "old"}}
	secret := &projectpb.GeneratedSecret{Name: name, Version: 1, Values: values, Renew: renew}
	return &projectpb.GetSecretsResponse{Secrets: []*projectpb.GeneratedSecret{secret}, HasData: true}
}

func TestWhichValueAVariableGets(t *testing.T) {
	same := password(8).String()
	asked := &projectpb.GetSecretsResponse{
		Secrets: []*projectpb.GeneratedSecret{{Name: "pw", Version: 1, Renew: true}}, HasData: true, Left: []string{"pw"},
	}
	for name, c := range map[string]struct {
		stored      *projectpb.GetSecretsResponse
		given       string
		builds      bool
		value, says string // without a value, the job is refused
		recorded    bool
	}{
		"first job":          {value: isNew, recorded: true, says: `"waypoint secret get -workspace=test pw"`},
		"next job":           {stored: holding("pw", same, false), value: "old"},
		"other length":       {stored: holding("pw", password(4).String(), false), value: "old", says: "stays a password of length 4"},
		"renewed":            {stored: holding("pw", same, true), value: isNew, recorded: true, says: "-previous"},
		"given":              {stored: holding("pw", same, false), given: "mine", value: "mine", recorded: true, says: "another value"},
		"given again":        {stored: holding("pw", "", false), given: "old", value: "old"},
		"given to a build":   {stored: holding("pw", same, false), given: "mine", builds: true, value: "mine"},
		"no longer given":    {stored: holding("pw", "", false), value: "old", says: "keeps the value that it was given"},
		"renamed":            {stored: holding("before", same, false), says: "waypoint secret rename -workspace=test before pw"},
		"added to data":      {stored: &projectpb.GetSecretsResponse{HasData: true}, says: "waypoint secret renew -workspace=test pw"},
		"given for old data": {stored: &projectpb.GetSecretsResponse{HasData: true}, given: "mine", value: "mine", recorded: true},
		"project made again": {stored: &projectpb.GetSecretsResponse{Left: []string{"pw"}}, says: "-inherit=volumes"},
		"asked for":          {stored: asked, value: isNew, recorded: true, says: "Generated pw"},
	} {
		job := &Job{Project: "shop", Workspace: "test", Deploys: !c.builds}
		variables := []projectfile.Generated{{Name: "pw", Recipe: password(8), Given: c.given}}
		p, err := job.newPlan(variables, c.stored, time.Now())
		if err != nil {
			if c.value != "" || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		value, said := p.values["pw"], strings.Join(p.notes, "\n")
		if len(value) == 8 {
			value = isNew
		}
		if value != c.value || (len(p.updates) > 0) != c.recorded || !strings.Contains(said, c.says) || (said == "") != (c.says == "") {
			t.Errorf("%s: the value is %q, with the updates %v and the notes %q", name, value, p.updates, said)
		}
	}
}

// apply does to an answer of the cluster what the cluster would do with the updates of a plan.
func apply(stored *projectpb.GetSecretsResponse, p *plan) {
	for _, update := range p.updates {
		secret := projectpb.SecretNamed(stored.GetSecrets(), update.GetName())
		if secret == nil {
			secret = &projectpb.GeneratedSecret{Name: update.GetName()}
			stored.Secrets = append(stored.Secrets, secret)
		}
		secret.Values = append(secret.Values, &projectpb.SecretValue{Recipe: update.GetRecipe(), Text: update.GetText()})
		secret.Renew = false
	}
}

func TestOnlyAUserChangesADeployedValueAndTokensFollowTheirKey(t *testing.T) {
	token := generate.Recipe{Kind: generate.JWT, SignedWith: "pw"}
	rapid.Check(t, func(t *rapid.T) {
		stored := &projectpb.GetSecretsResponse{}
		var deployed, deployedToken string
		for step := range 8 {
			job := &Job{Deploys: step == 0 || rapid.Bool().Draw(t, "deploys")}
			given := rapid.SampledFrom([]string{"", "", "a", "b"}).Draw(t, "given")
			variables := []projectfile.Generated{
				{Name: "token", Recipe: token},
				{Name: "pw", Recipe: password(rapid.IntRange(8, 9).Draw(t, "length")), Given: given},
			}
			p, err := job.newPlan(variables, stored, time.Unix(int64(step), 0))
			must.NoError(t, err)
			apply(stored, p)
			value := p.values["pw"]
			if value != cmp.Or(given, deployed, value) || !token.IsCurrentToken(p.values["token"], value) {
				t.Fatalf("after %q and given %q, the values are %q", deployed, given, p.values)
			}
			if value == deployed && p.values["token"] != deployedToken {
				t.Fatalf("the token has changed without its key")
			}
			if job.Deploys {
				deployed, deployedToken = value, p.values["token"]
				stored.HasData = true
			}
		}
	})
}
