package oldhost

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"waypoint/errs"
)

// Kind is a kind of thing that a site has.
type Kind string

// These are the kinds of items, in the order in which a plan lists them.
const (
	KindService Kind = "service"
	KindImage   Kind = "image"
	KindMount   Kind = "mount"
	KindVolume  Kind = "volume" // data of the project that no moving service mounts
	KindFiles   Kind = "files"  // what a container has written outside of its mounts
	KindNetwork Kind = "network"
	KindDomain  Kind = "domain"
	KindGuard   Kind = "guard" // what keeps visitors out
)

// State says what an import does with an item.
type State string

// These are the states of items.
const (
	Moves State = "moves"
	Left  State = "left" // on purpose, by a rule or by the user
	Open  State = "open" // in the way, until the user decides
)

// Item is one thing that the old site has.
type Item struct {
	// ID is the kind and the item's names, such as "mount:web:/data". Users name the item by it.
	ID    string `json:"id"`
	Kind  Kind   `json:"kind"`
	State State  `json:"state"`
	Bytes int64  `json:"bytes,omitempty"`
	// Detail says what the item becomes, why it is left, or what the user can do about it.
	Detail string `json:"detail"`
}

// newItem returns an item without a state. The first name is usually that of a service.
func newItem(kind Kind, names ...string) Item {
	return Item{ID: string(kind) + ":" + strings.Join(names, ":"), Kind: kind}
}

func sortItems(items []Item) {
	order := []Kind{KindService, KindImage, KindMount, KindVolume, KindFiles, KindNetwork, KindDomain, KindGuard}
	slices.SortStableFunc(items, func(a, b Item) int {
		return cmp.Or(slices.Index(order, a.Kind)-slices.Index(order, b.Kind), cmp.Compare(a.ID, b.ID))
	})
}

// OpenItems returns the IDs of the items that are in the way.
func (p *Plan) OpenItems() (ids []string) {
	for _, item := range p.Items {
		if item.State == Open {
			ids = append(ids, item.ID)
		}
	}
	return ids
}

// Choices has the user's decisions, which last from one command to the next.
type Choices struct {
	// Leave has the IDs of the items that stay behind.
	Leave []string `json:"leave,omitempty"`
	// Take has the IDs of the items that move, although the plan would leave them or ask.
	Take []string `json:"take,omitempty"`
	// ProjectDir is the directory on the old host that has the Compose files, if the labels do not lead there.
	ProjectDir string `json:"projectDir,omitempty"`
}

// Add adds later choices, which replace the earlier ones for the same items.
func (c *Choices) Add(later Choices) {
	isReplaced := func(id string) bool { return slices.Contains(later.Leave, id) || slices.Contains(later.Take, id) }
	merge := func(earlier, later []string) []string {
		return slices.Compact(slices.Sorted(slices.Values(append(slices.DeleteFunc(earlier, isReplaced), later...))))
	}
	c.Leave = merge(c.Leave, later.Leave)
	c.Take = merge(c.Take, later.Take)
	c.ProjectDir = cmp.Or(later.ProjectDir, c.ProjectDir)
}

// CheckChoices fails if the plan does not follow one of the choices, as after a typing error.
func (p *Plan) CheckChoices(c Choices) error {
	check := func(flag string, ids []string, want State) error {
		for _, id := range ids {
			at := slices.IndexFunc(p.Items, func(item Item) bool { return item.ID == id })
			if at < 0 {
				return errs.New(errs.NotFound, "%s=%s names no item: -plan lists them", flag, id)
			}
			if item := p.Items[at]; item.State != want {
				return errs.New(errs.Invalid, "%s does not apply to %s (%s: %s)", flag, id, item.State, item.Detail)
			}
		}
		return nil
	}
	return cmp.Or(check("-leave", c.Leave, Left), check("-take", c.Take, Moves))
}

func (p *planner) isTaken(item Item) bool { return slices.Contains(p.choices.Take, item.ID) }

// account adds an item to the plan.
func (p *planner) account(item Item, state State, format string, args ...any) {
	item.State = state
	item.Detail = fmt.Sprintf(format, args...)
	p.Items = append(p.Items, item)
}

// leaveIfChosen reports whether the user has chosen to leave an item, and then adds it to the plan.
func (p *planner) leaveIfChosen(item Item) bool {
	isLeft := slices.Contains(p.choices.Leave, item.ID)
	if isLeft {
		p.account(item, Left, "as you have chosen")
	}
	return isLeft
}
