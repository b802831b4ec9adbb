package ui

import (
	"net/url"
	"slices"
	"strings"

	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/client"
)

// notifyPage lists the targets of notifications.
type notifyPage struct {
	Targets []target
	Tested  *target // the target that the user has just tested, if any
}

// target is a row of the page.
type target struct {
	*notifypb.Target
	Managed bool // the user may test and remove the target
}

// Title names a target with its project.
func (t target) Title() string { return strings.TrimPrefix(t.GetProject()+"/"+t.GetName(), "/") }

// Types names the types of events that the target gets.
func (t target) Types() string {
	if t.IsHeartbeat() {
		return "None"
	}
	if len(t.GetEvents()) == 0 {
		return "All"
	}
	return strings.Join(t.GetEvents(), ", ")
}

// State says how the deliveries to the target are going.
func (t target) State(v *view) state {
	at := t.GetStatus().GetDeliveredAt()
	switch {
	case t.Problem() != "":
		return failure("Failing: " + t.Problem())
	case at != nil:
		return usual("Delivered " + ago(v, at))
	}
	return inactive("Nothing sent yet")
}

func loadNotify(v *view) (any, error) {
	answer, err := notifypb.NewNotifyServiceClient(v.conn).ListTargets(v.ctx, &notifypb.ListTargetsRequest{})
	page := &notifyPage{}
	for _, t := range answer.GetTargets() {
		row := target{Target: t, Managed: v.Admin() || (v.Developer() && t.GetRestricted())}
		page.Targets = append(page.Targets, row)
		if t.GetId() == v.URL.Query().Get("tested") {
			page.Tested = &row
		}
	}
	return page, err
}

func testTarget(v *view) (string, error) {
	id := v.PathValue("id")
	api := notifypb.NewNotifyServiceClient(v.changes())
	_, err := api.TestTarget(v.ctx, &notifypb.TestTargetRequest{Id: id}, client.Waits(notifypb.TestWait))
	return "/cluster/notifications?tested=" + url.QueryEscape(id), err
}

func removeTarget(v *view) (string, error) {
	api := notifypb.NewNotifyServiceClient(v.changes())
	_, err := api.RemoveTarget(v.ctx, &notifypb.RemoveTargetRequest{Id: v.PathValue("id")})
	return "/cluster/notifications", err
}

// newTargetPage is the form for a target. It never has the URL, which is a secret.
type newTargetPage struct {
	Name, Error      string
	Projects, Events []choice
}

func loadNewTarget(v *view) (any, error) {
	if err := v.projectManagersOnly(); err != nil {
		return nil, err
	}
	answer, err := projectpb.NewProjectServiceClient(v.conn).ListProjects(v.ctx, &projectpb.ListProjectsRequest{})
	page := &newTargetPage{}
	types := notifypb.ProjectTypes()
	if v.Admin() {
		page.Projects = []choice{{Name: "All, and the cluster"}}
		types = notifypb.Types()
	}
	for _, p := range answer.GetProjects() {
		page.Projects = append(page.Projects, choice{Value: p.GetName(), Name: p.GetName()})
	}
	for _, name := range types {
		event := choice{Value: name, Name: name}
		if !slices.Contains(notifypb.ProjectTypes(), name) {
			event.Name += " (of the cluster)"
		}
		page.Events = append(page.Events, event)
	}
	return page, err
}

func submitNewTarget(v *view) (string, any, error) {
	loaded, err := loadNewTarget(v)
	if err != nil {
		return "", nil, err
	}
	page := loaded.(*newTargetPage)
	page.Name = strings.TrimSpace(v.PostFormValue("name"))
	request := &notifypb.AddTargetRequest{
		Url:     strings.TrimSpace(v.PostFormValue("url")),
		Name:    page.Name,
		Project: v.PostFormValue("project"),
		Events:  v.PostForm["event"],
	}
	_, err = notifypb.NewNotifyServiceClient(v.changes()).AddTarget(v.ctx, request)
	if err == nil {
		return "/cluster/notifications", nil, nil
	}
	choose(page.Projects, request.GetProject())
	choose(page.Events, request.GetEvents()...)
	page.Error = message(err)
	return "", page, err
}
