package ui

import (
	"net/http"
	"strconv"
	"strings"

	"waypoint/api/catalogpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/shorten"
)

const (
	catalogPath = "/new/templates"
	// templatesPerPage is how many templates the page shows at first, and how many "Show more" adds.
	templatesPerPage = 24
	maxTemplateQuery = 200 // bytes
)

// suggestedCatalogs returns the repositories that an admin is offered.
func suggestedCatalogs() []dialogOption {
	return []dialogOption{
		{"https://github.com/coollabsio/coolify.git", "Coolify"},
		{"https://github.com/Dokploy/templates.git", "Dokploy"},
	}
}

// catalogPage lists the templates that a runner has last read. It never starts a job.
type catalogPage struct {
	*catalogpb.SearchResponse
	Query string
	// Job is the job that reads the repository, unless it has succeeded or was pruned.
	Job      *jobpb.Job
	NoRunner bool
	More     string // the address of the page with more matches; empty if all are shown
}

func loadCatalog(v *view) (any, error) {
	if err := v.projectManagersOnly(); err != nil {
		return nil, err
	}
	page := &catalogPage{Query: shorten.Prefix(v.URL.Query().Get("q"), maxTemplateQuery)}
	limit, _ := strconv.Atoi(v.URL.Query().Get("show")) // Anything but a number counts as 0.
	limit = min(max(limit, templatesPerPage), catalogpb.MaxTemplates)
	request := &catalogpb.SearchRequest{Query: page.Query, Limit: uint32(limit)}
	var err error
	page.SearchResponse, err = catalogpb.NewCatalogServiceClient(v.conn).Search(v.ctx, request)
	if err != nil {
		return nil, err
	}
	if int(page.GetMatches()) > limit {
		last := page.GetTemplates()[limit-1].GetId()
		more := strconv.Itoa(limit + templatesPerPage)
		page.More = withQuery(catalogPath, "q", page.Query, "show", more) + "#template-" + last
	}
	if page.GetCatalog().GetJobId() == page.GetCatalog().GetListedJobId() {
		return page, nil
	}
	answer, err := jobpb.NewJobServiceClient(v.conn).Get(v.ctx, &jobpb.GetRequest{Id: page.GetCatalog().GetJobId()})
	if errs.Is(err, errs.NotFound) || answer.GetJob().GetState() == jobpb.State_STATE_SUCCEEDED {
		return page, nil
	}
	page.Job = answer.GetJob()
	page.NoRunner = page.Job.GetWaiting() != "" && lacksRunner(v)
	return page, err
}

// catalogDialog lets an admin choose the repository.
func catalogDialog(v *view) (*dialog, error) {
	if !v.Admin() {
		return nil, errs.New(errs.PermissionDenied,
			"only admins can choose the template repository: ask an administrator")
	}
	present, err := chosenCatalog(v)
	if err != nil {
		return nil, err
	}
	const other, none = "other", "none"
	options := append(suggestedCatalogs(), dialogOption{other, "Another repository"})
	choice, url := options[0].Value, ""
	if present != nil {
		options = append(options, dialogOption{none, "None: remove the list"})
		choice, url = other, present.GetUrl()
	}
	for _, suggestion := range suggestedCatalogs() {
		if suggestion.Value == url {
			choice, url = url, ""
		}
	}
	choice, url = entered(v, "repository", choice), entered(v, "url", url)
	ref := entered(v, "ref", present.GetRef())
	return &dialog{
		Title: "Template repository", Button: "Save", Back: pageLink{"Templates", catalogPath},
		Effects: []string{"A runner fetches the repository now, and again only when an admin refreshes the list. " +
			"Existing projects keep their files."},
		Warnings: []string{"A template is somebody else's code. It chooses the images that run on your machines."},
		Fields: []dialogField{
			{Name: "repository", Label: "Repository", Value: choice, Options: options,
				Hint: "Coolify and Dokploy publish their templates at github.com."},
			{Name: "url", Label: "URL of another repository", Value: url,
				Hint: "It must be public, with templates/compose/NAME.yaml like Coolify's, " +
					"or blueprints/NAME/ like Dokploy's."},
			{Name: "ref", Label: "Branch or tag", Value: ref, Hint: "Leave it empty for the default branch."},
		},
		run: func() (string, error) {
			isURLNew := url != "" && url != present.GetUrl()
			switch {
			case choice == none:
				return chooseCatalog(v, "", "")
			case choice != other && !isURLNew:
				return chooseCatalog(v, choice, ref)
			case url == "":
				return "", errs.New(errs.Invalid, "enter the URL of the repository")
			}
			return chooseCatalog(v, url, ref)
		},
	}, nil
}

// chosenCatalog returns the cluster's setting, or nil.
func chosenCatalog(v *view) (*catalogpb.Catalog, error) {
	answer, err := catalogpb.NewCatalogServiceClient(v.conn).Search(v.ctx, &catalogpb.SearchRequest{})
	return answer.GetCatalog(), err
}

func chooseCatalog(v *view, url, ref string) (string, error) {
	_, err := catalogpb.NewCatalogServiceClient(v.changes()).Choose(v.ctx, &catalogpb.ChooseRequest{Url: url, Ref: ref})
	return catalogPath, err
}

// refreshCatalog lets a runner read the chosen repository again.
func refreshCatalog(v *view) (string, error) {
	present, err := chosenCatalog(v)
	if err != nil || present == nil {
		return catalogPath, err
	}
	return chooseCatalog(v, present.GetUrl(), present.GetRef())
}

func templateNamed(v *view, id string) (*catalogpb.Template, error) {
	answer, err := catalogpb.NewCatalogServiceClient(v.conn).Get(v.ctx, &catalogpb.GetRequest{Id: id})
	return answer.GetTemplate(), err
}

// useTemplate fills the form of a new project with a template's files, which jobs read as "waypoint init -from" does.
func (p *sourcePage) useTemplate(v *view, id string) (err error) {
	p.Template, err = templateNamed(v, id)
	p.Name = strings.ToLower(strings.ReplaceAll(id, ".", "-"))
	p.Files = pastedFilesOf(map[string]string{
		composeFile:     p.Template.GetCompose(),
		"template.toml": p.Template.GetManifest(),
	})
	return err
}

// downloadLogo writes the logo of a template. Browsers run no script of an SVG in an <img>. If a user opens the logo's
// address, the browser saves the file, and one that showed it anyway would do so in a sandbox without an origin.
func downloadLogo(v *view, w http.ResponseWriter) error {
	template, err := templateNamed(v, v.PathValue("id"))
	if err != nil {
		return err
	}
	contentType := map[catalogpb.LogoFormat]string{
		catalogpb.LogoFormat_LOGO_FORMAT_PNG: "image/png",
		catalogpb.LogoFormat_LOGO_FORMAT_SVG: "image/svg+xml",
	}[template.GetLogoFormat()]
	if contentType == "" {
		return errs.New(errs.NotFound, "template %s has no logo", template.GetId())
	}
	header := w.Header()
	header.Set("Content-Type", contentType)
	header.Set("Content-Disposition", "attachment")
	header.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox")
	header.Set("Cache-Control", "private, max-age=86400") // The address has the commit.
	_, _ = w.Write(template.GetLogo())                    // The browser may have gone.
	return nil
}
