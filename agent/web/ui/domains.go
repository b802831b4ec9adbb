package ui

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/hostnamepb"
	"waypoint/api/projectpb"
	"waypoint/client/prepare"
	"waypoint/errs"
)

// domainsPath is the address of a page that stays up to date, and to which its forms are sent.
const domainsPath = "/projects/{project}/domains"

// domainsPage lists, adds and removes the domains of a project in one workspace.
type domainsPage struct {
	Project *projectpb.Project
	Domains []domainRow
	Records []recordRow // those that the domains need, each once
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

type recordRow struct {
	*hostnamepb.DNSRecord
	State state // of the first domain that needs the record
}

// DNSState says whether DNS points the domain to the cluster.
func (r domainRow) DNSState() state {
	word := capital(cmp.Or(r.GetDns().GetState().Word(), "unknown"))
	switch {
	case r.GetDns() == nil:
		return inactive("Not checked")
	case r.GetDns().IsMisdirected():
		return warning(word)
	case r.GetDns().GetState() == hostnamepb.DNSState_DNS_STATE_OK:
		return usual(word)
	case r.GetDns().GetState() == hostnamepb.DNSState_DNS_STATE_PENDING:
		return busy(word)
	}
	return inactive(word)
}

// DNSDetail says what DNS has answered and, if the answer is wrong, what to do.
func (r domainRow) DNSDetail() string {
	switch found := r.GetDns(); {
	case found == nil:
		return ""
	case found.IsMisdirected():
		return capital(found.GetDetail()) + ". Check its spelling. " + found.GetAdvice()
	}
	return capital(r.GetDns().GetDetail()) + "."
}

// HTTPSState is the state of the domain's certificate.
func (r domainRow) HTTPSState() state {
	word := capital(cmp.Or(r.GetHttps().GetState().Word(), "unknown"))
	switch r.GetHttps().GetState() {
	case hostnamepb.HTTPSState_HTTPS_STATE_NONE:
		return inactive(word)
	case hostnamepb.HTTPSState_HTTPS_STATE_VALID:
		return usual(word)
	case hostnamepb.HTTPSState_HTTPS_STATE_ORDERING:
		return busy(word)
	case hostnamepb.HTTPSState_HTTPS_STATE_EXPIRED:
		return failure(word)
	}
	return warning(word)
}

// HTTPSDetail says until when the certificate is valid, or why there is none.
func (r domainRow) HTTPSDetail() string {
	switch {
	case r.GetHttps() == nil:
		return ""
	case r.GetHttps().GetState() == hostnamepb.HTTPSState_HTTPS_STATE_FAILED && r.GetDns().IsMisdirected():
		return "The cluster orders the certificate again as soon as DNS points here."
	}
	return capital(r.GetHttps().GetDetail()) + "."
}

func (p *domainsPage) addRecords(row domainRow) {
	for _, record := range row.GetDns().GetRecords() {
		if !slices.ContainsFunc(p.Records, func(r recordRow) bool { return proto.Equal(r.DNSRecord, record) }) {
			p.Records = append(p.Records, recordRow{record, row.DNSState()})
		}
	}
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
		page.addRecords(row)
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
