package problems

import (
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

// keyOf returns the key of a problem. The key ends with a slash, so that the key for "web" is no prefix of the
// key for "web2".
func keyOf(eventType string, parts ...string) string {
	return eventType + "/" + strings.Join(parts, "/") + "/"
}

func appKey(eventType string, ref *apppb.Ref, what string) string {
	return keyOf(eventType, ref.GetProject(), ref.GetApp(), ref.GetWorkspace(), what)
}

// named returns a subject that belongs to the cluster.
func named(kind, name string) *deploymentpb.Subject {
	return &deploymentpb.Subject{Kind: kind, Name: name}
}

// inProject returns a subject that is a project or belongs to one.
func inProject(kind string, ref *apppb.Ref) *deploymentpb.Subject {
	return &deploymentpb.Subject{Kind: kind, App: ref}
}

func workspaceOf(ref *apppb.Ref) *apppb.Ref {
	return &apppb.Ref{Project: ref.GetProject(), Workspace: ref.GetWorkspace()}
}

// AppName returns "shop/web" or "shop/web (staging)".
func AppName(ref *apppb.Ref) string {
	text := ref.GetProject()
	if ref.GetApp() != "" {
		text += "/" + ref.GetApp()
	}
	if w := ref.GetWorkspace(); w != "" && w != "default" {
		text += " (" + w + ")"
	}
	return text
}

// commandLine returns a command line with the flags that select an app.
func commandLine(words string, ref *apppb.Ref) string {
	text := "waypoint " + words + " -project=" + ref.GetProject()
	if ref.GetApp() != "" {
		text += " -app=" + ref.GetApp()
	}
	if w := ref.GetWorkspace(); w != "" && w != "default" {
		text += " -workspace=" + w
	}
	return text
}

// timeSentence returns a sentence that begins with start and ends with a time. Without a time, it returns none.
func timeSentence(start, none string, at *timestamppb.Timestamp) string {
	if at == nil {
		return none
	}
	return start + timeText(at.AsTime()) + "."
}

func timeText(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

func newestBackupSentence(at *timestamppb.Timestamp) string {
	return timeSentence("The newest backup is from ", "There is no backup.", at)
}
