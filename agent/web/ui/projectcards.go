package ui

import (
	"maps"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/volumepb"
)

// These limits keep the start page of a large cluster short and quick.
const (
	maxProjectCards = 24 // further projects are only named
	rowsOnCard      = 8  // the project's own page has the rest
)

// projectCard is a project on the start page.
type projectCard struct {
	Name string
	Rows []*cardRow
	More int // how many rows are left out
}

// cardRow is an app, a database or a volume of a project.
type cardRow struct {
	Kind    string
	Ref     *apppb.Ref
	State   state
	Version string                  // of an app's release, or the image of a database
	App     *deploymentpb.AppStatus // nil for a database or a volume
	Traffic *sparkline              // nil unless an app has lately had requests
}

// Path returns the path of the row's own page.
func (r *cardRow) Path() string { return partPath(r.Kind, r.Ref) }

func (r *cardRow) needsAttention() bool { return r.State.needsAttention() }

// NeedsAttention reports whether somebody should look at a part of the project.
func (c *projectCard) NeedsAttention() bool {
	return slices.ContainsFunc(c.Rows, (*cardRow).needsAttention)
}

// projectCards collects the cards of projects, by name.
type projectCards map[string]*projectCard

// card returns the card of a project, which it adds if necessary.
func (p projectCards) card(name string) *projectCard {
	if p[name] == nil {
		p[name] = &projectCard{Name: name}
	}
	return p[name]
}

func (p projectCards) add(row *cardRow) {
	card := p.card(row.Ref.GetProject())
	card.Rows = append(card.Rows, row)
}

func (p projectCards) addApp(app *deploymentpb.AppStatus) {
	serving := version(app.GetReleased().GetSequence())
	p.add(&cardRow{Kind: "app", Ref: app.GetApp(), State: appState(app), Version: serving, App: app})
}

func (p projectCards) addDatabase(status *databasepb.Status) {
	db := status.GetDatabase()
	if isPartOfBackup(status) {
		return
	}
	p.add(&cardRow{Kind: "database", Ref: db.GetApp(), State: databaseState(status), Version: db.GetSpec().GetBaseImage()})
}

func (p projectCards) addVolume(v *volumepb.Volume) {
	p.add(&cardRow{Kind: "volume", Ref: refOfVolume(v), State: volumeState(v)})
}

// mark adds their problems to the rows. The summary of an app or a database that is not healthy says enough.
func (p projectCards) mark(a *attention) {
	for _, card := range p {
		for _, row := range card.Rows {
			problem := a.worst(row.Kind, appName(row.Ref))
			if problem == nil || (row.Kind != "volume" && row.needsAttention()) {
				continue
			}
			why := problem.GetDetail()
			if why == "" || problem.GetCause() != "" {
				why = problem.GetTitle() // The details of symptoms would repeat their cause in every row.
			}
			row.State = problemState(problem, row.State.Word+"; "+why)
		}
	}
}

// volumeState says in a few words where a volume is, and whether it has a problem.
func volumeState(v *volumepb.Volume) state {
	where := "on " + v.GetVolume().GetHost()
	if copies := v.GetCopies(); copies != nil {
		where = "on " + copies.DescribeWriter()
		if current := copies.GetConfirmers(); len(current) > 0 {
			where += ", replicated to " + strings.Join(current, ", ")
		}
	}
	if v.GetProblem() != "" {
		return warning(where)
	}
	return usual(where)
}

func refOfVolume(v *volumepb.Volume) *apppb.Ref {
	return &apppb.Ref{Project: v.GetProject(), App: v.GetVolume().GetName(), Workspace: v.GetVolume().GetWorkspace()}
}

// split returns the projects that get a card, and those that are only named. Where not everything fits, what needs
// attention comes first.
func (p projectCards) split() (cards, others []*projectCard) {
	byName := func(a, b *projectCard) int { return strings.Compare(a.Name, b.Name) }
	cards = slices.SortedFunc(maps.Values(p), byName)
	if len(cards) > maxProjectCards {
		all := moveToFront(cards, (*projectCard).NeedsAttention)
		cards = all[:maxProjectCards]
		others = all[maxProjectCards:]
	}
	for _, card := range cards {
		card.Rows = moveToFront(card.Rows, func(r *cardRow) bool { return r.Ref.GetWorkspace() == defaultWorkspace })
		if len(card.Rows) > rowsOnCard {
			card.More = len(card.Rows) - rowsOnCard
			card.Rows = moveToFront(card.Rows, (*cardRow).needsAttention)[:rowsOnCard]
		}
	}
	return cards, others
}

// moveToFront returns the elements that match, followed by the others, each in their old order.
func moveToFront[T any](all []T, matches func(T) bool) []T {
	var front, back []T
	for _, element := range all {
		if matches(element) {
			front = append(front, element)
		} else {
			back = append(back, element)
		}
	}
	return append(front, back...)
}
