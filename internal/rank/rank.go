// Package rank says in which order containers are killed when their machine runs out of memory. Runners give each
// container a class, which the kernel and the machine service weigh against its size. The package must not know how
// memory is measured, or how containers are started.
package rank

import (
	"strconv"
	"strings"
)

// Label is the label of a container that has its Class.
const Label = "waypoint.class"

// Class is the kind of work that a container does.
type Class string

// Among containers of a similar size, builds and previews are killed first, and those that keep data last.
const (
	Build   Class = "build"
	Preview Class = "preview" // also the databases of a preview
	App     Class = "app"
	Data    Class = "data" // a database, or an app that writes to a volume
)

// OOMScoreAdj returns the oom_score_adj of the class's processes. The kernel adds that many thousandths of all memory
// to the size of a process, and kills the largest. The steps are small so that size still counts: with large steps,
// a leak in one class would first kill every idle process of the classes before it. All values are positive, because
// that needs no privilege, and puts the classes before the machine's services.
func (c Class) OOMScoreAdj() int {
	switch c {
	case Build, Preview:
		return 400
	case Data:
		return 100
	}
	return 250
}

// Of returns the class of a container with these labels. For a container without Label, such as one of release 0.3,
// it infers the class from the labels of that release. A container that Waypoint has not started is an App.
func Of(labels map[string]string) Class {
	switch class := Class(labels[Label]); class {
	case Build, Preview, App, Data:
		return class
	}
	has := func(name string) bool {
		_, found := labels[name]
		return found
	}
	switch {
	case has("waypoint.pack"), has("waypoint.sandbox"):
		return Build
	case isPreviewName(labels["waypoint.workspace"]):
		return Preview
	case has("waypoint.database"), has("waypoint.copies"), strings.Contains(labels["waypoint.exclusive"], "volume "):
		return Data
	}
	return App
}

func isPreviewName(workspace string) bool {
	number, hasPrefix := strings.CutPrefix(workspace, "pr-")
	_, err := strconv.ParseUint(number, 10, 64)
	return hasPrefix && err == nil
}
