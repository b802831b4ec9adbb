package ui

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

// todo is what a page shows under "What to do".
type todo struct {
	Text    string
	Buttons []adviceButton
	// Command is a line to copy, for a shell on Machine or, without one, on an admin's computer.
	Command, CommandID, Machine string
}

// adviceButton leads to the page or dialog of an action.
type adviceButton struct {
	pageLink
	Posts bool // the action needs no dialog, and starts at once
}

// causeCard is a cause with what its reader can do about it.
type causeCard struct {
	*deploymentpb.Cause
	Todo *todo
}

func (v *view) causeCards(causes deploymentpb.Causes) (cards []causeCard) {
	for _, c := range causes {
		machine := &deploymentpb.Subject{Kind: "machine", Name: c.GetMachine()}
		p := &deploymentpb.Problem{Key: c.GetMachine(), Subject: machine, Remedy: c.GetRemedy(), Advice: c.GetAdvice()}
		cards = append(cards, causeCard{c, v.todoFor(p)})
	}
	return cards
}

// todoFor returns what the user can do about a problem, or nil. It falls back to the text of the remedy if the servers
// have sent no advice, or none that this user can follow.
func (v *view) todoFor(p *deploymentpb.Problem) *todo {
	advice := p.GetAdvice()
	t := &todo{
		Text:      advice.GetNote(),
		Command:   advice.GetCommand(),
		CommandID: fmt.Sprintf("command-%.8x", sha256.Sum256([]byte(p.GetKey()))),
		Machine:   advice.GetMachine(),
	}
	canFollow := t.Command != ""
	for _, action := range advice.GetActions() {
		button, isAllowed := v.buttonFor(action, cmp.Or(advice.GetSubject(), p.GetSubject()))
		if !isAllowed {
			continue
		}
		canFollow = true
		if path, _, _ := strings.Cut(button.Path, "?"); path != v.URL.EscapedPath() {
			t.Buttons = append(t.Buttons, button)
		}
	}
	if !canFollow {
		t.Text = p.GetRemedy()
	}
	if t.Text == "" && t.Command == "" && len(t.Buttons) == 0 {
		return nil
	}
	return t
}

// buttonFor returns the button for an action on a subject, and whether the user's role allows that action. It allows
// no action that only a newer server knows.
func (v *view) buttonFor(action deploymentpb.Advice_Action, s *deploymentpb.Subject) (adviceButton, bool) {
	link, isAllowed := v.linkInProject(action, s.GetApp())
	if link.Path == "" {
		link, isAllowed = linkInCluster(action, s), v.Admin()
	}
	switch action {
	case deploymentpb.Advice_ACTION_INSPECT:
		link, isAllowed = inspectLink(s), true
	case deploymentpb.Advice_ACTION_CREATE_USER_TOKEN:
		link, isAllowed = pageLink{"Create a token", "/access/new"}, true
	case deploymentpb.Advice_ACTION_ABANDON_JOB:
		link, isAllowed = pageLink{"Abandon the revert", subjectPath(s) + "/abandon"}, v.Developer()
	}
	return adviceButton{link, action == deploymentpb.Advice_ACTION_RESUME_MACHINE}, isAllowed && link.Path != ""
}

func inspectLink(s *deploymentpb.Subject) pageLink {
	texts := map[string]string{
		"app": "See the instances", "database": "See the database", "volume": "See the volume",
		"schedule": "See the runs", "job": "See the job's output", "machine": "See the machine",
		"project": "See the project",
	}
	return pageLink{cmp.Or(texts[s.GetKind()], "See the cluster"), subjectPath(s)}
}

// linkInProject returns an empty link unless the action is about a project or one of its parts.
func (v *view) linkInProject(action deploymentpb.Advice_Action, ref *apppb.Ref) (link pageLink, isAllowed bool) {
	if ref.GetProject() == "" {
		return pageLink{}, false
	}
	switch action {
	case deploymentpb.Advice_ACTION_SHOW_LOGS:
		return pageLink{"Read the logs", appPath(ref, "logs")}, true
	case deploymentpb.Advice_ACTION_SHOW_BACKUPS:
		return pageLink{"See the backups", projectFormPath(ref, "backups")}, true
	case deploymentpb.Advice_ACTION_SHOW_DOMAINS:
		return pageLink{"See the domains", projectFormPath(ref, "domains")}, true
	case deploymentpb.Advice_ACTION_OPEN_SHELL:
		return pageLink{"Open a shell", appPath(ref, "exec")}, v.Developer()
	case deploymentpb.Advice_ACTION_END_MAINTENANCE:
		return pageLink{"End the maintenance", appPath(ref, "maintenance", "end")}, v.Developer()
	case deploymentpb.Advice_ACTION_DEPLOY:
		return pageLink{"Deploy again", projectFormPath(ref, "deploy")}, v.Developer()
	case deploymentpb.Advice_ACTION_UPDATE_IMAGES:
		return pageLink{"Update the images", projectFormPath(ref, "update")}, v.Developer()
	case deploymentpb.Advice_ACTION_FOLLOW_VERSIONS:
		return pageLink{"Follow new versions", projectFormPath(ref, "weekly")}, v.Developer()
	case deploymentpb.Advice_ACTION_TEST_RESTORE:
		return pageLink{"Test the restore", projectFormPath(ref, "restore/test")}, v.Developer()
	case deploymentpb.Advice_ACTION_MOVE_VOLUME:
		return pageLink{"Move the volume", partPath("volume", ref, "move")}, v.Developer()
	case deploymentpb.Advice_ACTION_RESTORE_VOLUME:
		return pageLink{"Restore the volume", partPath("volume", ref, "restore")}, v.Developer()
	case deploymentpb.Advice_ACTION_EDIT_SOURCE:
		return pageLink{"Edit the source", projectFormPath(ref, "source")}, v.ManagesProjects()
	case deploymentpb.Advice_ACTION_ADD_TARGET:
		return pageLink{"Add a target", "/cluster/notifications/new"}, v.ManagesProjects()
	case deploymentpb.Advice_ACTION_CONFINE_PROJECT:
		return pageLink{"Confine the project", projectFormPath(ref, "confine")}, v.Admin()
	}
	return pageLink{}, false
}

// linkInCluster returns an empty link unless the action is one of an admin on the cluster or one of its machines.
func linkInCluster(action deploymentpb.Advice_Action, s *deploymentpb.Subject) pageLink {
	return map[deploymentpb.Advice_Action]pageLink{
		deploymentpb.Advice_ACTION_SET_BUCKET:          {"Set up the bucket", "/start/bucket"},
		deploymentpb.Advice_ACTION_SET_DOMAIN:          {"Set the cluster's domain", "/start/domain"},
		deploymentpb.Advice_ACTION_SHOW_DOMAINS:        {"Check DNS and HTTPS", "/start"},
		deploymentpb.Advice_ACTION_CREATE_RUNNER_TOKEN: {"Create a runner token", "/access/new?kind=runner"},
		deploymentpb.Advice_ACTION_CLEAR_MARK:          {"Continue with this cluster", "/cluster/mark"},
		deploymentpb.Advice_ACTION_ADD_CERTIFICATE:     {"Add a certificate", "/cluster/certificate"},
		deploymentpb.Advice_ACTION_REPLACE_AUTHORITY:   {"Replace the authority", "/cluster/authority"},
		deploymentpb.Advice_ACTION_ACCEPT_CLOCK:        {"Accept the clocks' time", "/cluster/clock"},
		deploymentpb.Advice_ACTION_FINALIZE_UPGRADE:    {"Finalize the upgrade", "/cluster/upgrade/finalize"},
		deploymentpb.Advice_ACTION_PATCH:               {"Install the updates", "/cluster/patch"},
		deploymentpb.Advice_ACTION_CANCEL_PATCH:        {"Dismiss", "/cluster/patch/cancel"},
		deploymentpb.Advice_ACTION_SET_PATCH_WINDOW:    {"Set the patch window", "/cluster/patch/window"},
		deploymentpb.Advice_ACTION_REBOOT_MACHINE:      {"Reboot the machine", machinePath(s.GetName()) + "/reboot"},
		deploymentpb.Advice_ACTION_RESUME_MACHINE:      {"Resume the machine", machinePath(s.GetName()) + "/resume"},
		deploymentpb.Advice_ACTION_RESUME_SERVER: {
			"Resume the server", "/cluster/servers/" + url.PathEscape(s.GetName()) + "/resume",
		},
	}[action]
}
