package output

import (
	"fmt"
	"sort"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/versionpb"
	"waypoint/protocol"
)

// ConfigScope describes the scope of a variable.
func ConfigScope(s *configpb.Scope) string {
	words := "all projects"
	if s.GetProject() != "" {
		words = AppPath(&apppb.Ref{Project: s.GetProject(), App: s.GetApp()})
	}
	if s.GetWorkspace() == configpb.AllPreviews {
		return words + " in previews"
	}
	if s.GetWorkspace() != "" {
		words += " in " + s.GetWorkspace()
	}
	return words
}

// ShortCA shortens a fingerprint to what a person can compare.
func ShortCA(ca string) string {
	if strings.HasPrefix(ca, "sha256:") {
		if len(ca) > 19 {
			return ca[:19] + "..."
		}
		return ca
	}
	return "PEM"
}

// AppPath returns "project/app".
func AppPath(ref *apppb.Ref) string {
	if ref.GetApp() == "" {
		return ref.GetProject()
	}
	return ref.GetProject() + "/" + ref.GetApp()
}

// Version formats the sequence number of a deployment as "v3". It returns "" for 0.
func Version(sequence uint64) string {
	if sequence == 0 {
		return ""
	}
	return fmt.Sprintf("v%d", sequence)
}

// Labels formats labels as "arch=amd64,zone=a", sorted by key.
func Labels(labels map[string]string) string {
	words := make([]string, 0, len(labels))
	for key, value := range labels {
		words = append(words, key+"="+value)
	}
	sort.Strings(words)
	return strings.Join(words, ",")
}

// Build formats a build on one line.
func Build(b *versionpb.Build) string {
	ranges := strings.ReplaceAll(protocol.EncodeRanges(b.GetRanges()), ",", ", ")
	return fmt.Sprintf("%s (%s), protocols %s", b.GetRelease(), b.GetCommit(), ranges)
}
