package state

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/hostnamepb"
)

// A label is one part of a host name and has at most 63 characters (RFC 1035). The label of
// an app is shorter, to leave room for the number of a deployment.
const (
	versionMark = "--v"
	maxLabel    = 63 - len(versionMark) - len("9999999")
	labelHash   = 8 // characters of a hash that tells labels apart
)

// labels returns the labels that an app in a workspace may get, the preferred one first. No label
// contains "--", which separates an app's label from its deployment's number.
func labels(ref *apppb.Ref) []string {
	parts := []string{ref.GetApp(), ref.GetProject(), ref.GetWorkspace()}
	var list []string
	for n := range parts {
		if label := labelOf(strings.Join(parts[:n+1], "-")); !slices.Contains(reservedLabels(), label) {
			list = append(list, label)
		}
	}
	// The app "a-b" of project "c" and the app "a" of project "b-c" can have the same labels, but not the same hash.
	return append(list, withHash(labelOf(strings.Join(parts, "-")), strings.Join(parts, "/")))
}

// disposableLabels is labels for a fork or a preview. Each label ends with the workspace, so that none looks like that
// of production, or takes it away.
func disposableLabels(ref *apppb.Ref) []string {
	workspace := labelOf(ref.GetWorkspace())
	workspace = strings.TrimRight(workspace[:min(len(workspace), maxLabel/2)], "-")
	app := labelOf(ref.GetApp())
	short := strings.TrimRight(app[:min(len(app), maxLabel-len(workspace)-labelHash-2)], "-")
	unique := withHash(short, ref.GetApp()+"/"+ref.GetProject()+"/"+ref.GetWorkspace())
	var list []string
	for _, start := range []string{app, labelOf(app + "-" + ref.GetProject()), unique} {
		if label := start + "-" + workspace; len(label) <= maxLabel {
			list = append(list, label)
		}
	}
	return list
}

func reservedLabels() []string { return []string{"www", "api", hostnamepb.UILabel} }

// labelOf returns a label for a name. The ends of long names are replaced by a hash.
func labelOf(name string) string {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return strings.ContainsRune("-_.", r) })
	label := strings.Join(words, "-")
	if len(label) > maxLabel {
		return withHash(label, label)
	}
	return label
}

// withHash returns the label, shortened if need be, with a hash of text.
func withHash(label, text string) string {
	sum := sha256.Sum256([]byte(text))
	short := strings.TrimRight(label[:min(len(label), maxLabel-labelHash-1)], "-")
	return short + "-" + hex.EncodeToString(sum[:])[:labelHash]
}

// deploymentLabel returns the label of an app's deployment: "web--v3".
func deploymentLabel(label string, sequence uint64) string {
	return label + versionMark + strconv.FormatUint(sequence, 10)
}

// SplitLabel splits a label into the app's label and the number of a deployment.
// The number is 0 if the label is the app's own.
func SplitLabel(label string) (app string, sequence uint64) {
	app, number, ok := strings.Cut(label, versionMark)
	if !ok {
		return label, 0
	}
	sequence, err := strconv.ParseUint(number, 10, 64)
	if err != nil || deploymentLabel(app, sequence) != label {
		return label, 0
	}
	return app, sequence
}
