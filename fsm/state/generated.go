package state

import (
	"slices"

	"waypoint/api/projectpb"
)

func generatedSecretTable() *table[*projectpb.GeneratedSecret] {
	return &table[*projectpb.GeneratedSecret]{
		name: "generated_secrets",
		id: func(k key, s *projectpb.GeneratedSecret) key {
			return k.str(s.GetProject()).str(s.GetWorkspace()).str(s.GetName()).num(uint64(s.GetGeneration()))
		},
	}
}

// GeneratedSecretAAD returns the associated data that the values of generated secrets are sealed with. It lacks the
// name of the secret, so that a secret can be renamed.
func GeneratedSecretAAD(project, workspace string) []byte {
	return []byte("generated-secret/" + project + "/" + workspace)
}

// GeneratedSecretsEver lists the secrets of all workspaces of a project, with those of destroyed projects of its name.
func (tx *Tx) GeneratedSecretsEver(project string) []*projectpb.GeneratedSecret {
	return slices.Collect(tx.tables.generated.ascend(tx, primary, key{}.str(project)))
}

// GeneratedSecrets lists the secrets of a workspace by name. Those that the project has made or inherited are in own,
// and of several with one name only the newest. Those of destroyed projects that it has not inherited are in left.
func (tx *Tx) GeneratedSecrets(project, workspace string) (own, left []*projectpb.GeneratedSecret) {
	since := tx.Predecessor(project).GetInheritance().GetVolumesSince()
	for s := range tx.tables.generated.ascend(tx, primary, key{}.str(project).str(workspace)) {
		switch {
		case s.GetGeneration() < since:
			left = append(left, s)
		case len(own) > 0 && own[len(own)-1].GetName() == s.GetName():
			own[len(own)-1] = s
		default:
			own = append(own, s)
		}
	}
	return own, left
}
