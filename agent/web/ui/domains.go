package ui

import (
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/hostnamepb"
	"waypoint/api/projectpb"
	"waypoint/client/prepare"
	"waypoint/errs"
)

// domainsPage lists, adds and removes the domains of a project in one workspace.
type domainsPage struct {
	Project *projectpb.Project
	Domains []domainRow
	// Name, App, Port and Redirect are the fields for a new domain.
	Name, App, Port, Redirect string
	Removing                  string // the domain whose removal the user must confirm
	Error                     string
}

type domainRow struct {
	*hostnamepb.Hostname
	Address    string // the name with its path
	IsAssigned bool   // the cluster has chosen the name, which cannot be removed
}

func loadDomains(v *view) (any, error) {
	project, err := projectNamed(v, v.PathValue("project"))
	if err != nil {
		return nil, err
	}
	request := &hostnamepb.ListHostnamesRequest{App: &apppb.Ref{Project: project.GetName(), Workspace: v.Workspace()}}
	answer, err := hostnamepb.NewHostnameServiceClient(v.conn).ListHostnames(v.ctx, request)
	if err != nil {
		return nil, err
	}
	query := v.URL.Query()
	page := &domainsPage{Project: project, App: query.Get("app")}
	for _, h := range answer.GetHostnames() {
		row := domainRow{Hostname: h, Address: h.GetName() + h.GetPath()}
		row.IsAssigned = !strings.ContainsAny(row.Address, "./")
		page.Domains = append(page.Domains, row)
		if row.Address == query.Get("remove") {
			page.Removing = row.Address
		}
		if page.App == "" {
			page.App = h.GetApp().GetApp()
		}
	}
	return page, nil
}

func submitDomains(v *view) (string, any, error) {
	loaded, err := loadDomains(v)
	if err != nil {
		return "", nil, err
	}
	form, err := postedForm(v)
	if err != nil {
		return "", nil, err
	}
	page := loaded.(*domainsPage)
	if form.Has("confirm") {
		err = page.remove(v, strings.TrimSpace(form.Get("confirm")))
	} else {
		page.Name = strings.TrimSpace(form.Get("name"))
		page.App = form.Get("app")
		page.Port = strings.TrimSpace(form.Get("port"))
		page.Redirect = strings.TrimSpace(form.Get("redirect"))
		err = page.add(v)
	}
	if err != nil {
		page.Error = message(err)
		return "", page, err
	}
	return inWorkspace(v.Workspace(), "/projects", page.Project.GetName(), "domains"), nil, nil
}

func (p *domainsPage) add(v *view) error {
	api := hostnamepb.NewHostnameServiceClient(v.changes())
	request := &hostnamepb.AddHostnameRequest{
		Name:     p.Name,
		App:      &apppb.Ref{Project: p.Project.GetName(), App: p.App, Workspace: v.Workspace()},
		Redirect: p.Redirect,
	}
	if p.Port == "" {
		_, err := api.AddHostname(v.ctx, request)
		return err
	}
	withPort, err := prepare.PortHostname(request, p.Port)
	if err != nil {
		return err
	}
	_, err = api.AddPortHostname(v.ctx, withPort)
	return err
}

func (p *domainsPage) remove(v *view, typed string) error {
	if p.Removing == "" {
		return errs.New(errs.NotFound, "the project no longer has this domain")
	}
	if typed != p.Removing {
		return errs.New(errs.Invalid, "type %q to remove the domain", p.Removing)
	}
	request := &hostnamepb.DeleteHostnameRequest{Name: p.Removing}
	_, err := hostnamepb.NewHostnameServiceClient(v.changes()).DeleteHostname(v.ctx, request)
	return err
}
