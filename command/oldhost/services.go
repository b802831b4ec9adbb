package oldhost

import (
	"maps"
	"slices"
	"strings"

	"waypoint/errs"
)

// chooseContainers returns one container of each service that moves, sorted by service. It drops the other services.
func (p *planner) chooseContainers(all []container) (chosen []container, err error) {
	services := section(p.doc, "services")
	byService, err := p.byService(all)
	if err != nil {
		return nil, err
	}
	active := p.activeServices(byService)
	for _, name := range slices.Sorted(maps.Keys(services)) {
		c, exists := byService[name]
		if !exists {
			p.account(newItem(KindService, name), Left, "it has no container")
		}
		if exists && p.decideService(c, active[name]) {
			chosen = append(chosen, c)
		} else {
			delete(services, name)
		}
	}
	if len(chosen) == 0 {
		return nil, errs.New(errs.NotFound, "no service of the Compose files would move: start the project first")
	}
	return chosen, nil
}

// serves reports whether a container runs, or has run until the import stopped it.
func (p *planner) serves(c container) bool {
	return c.State.Running || slices.Contains(p.stopped, c.shortID())
}

// byService returns the container that stands for each service, and accounts for the containers without a service.
func (p *planner) byService(all []container) (map[string]container, error) {
	found := map[string]container{}
	for _, c := range all {
		slices.SortFunc(c.Mounts, func(a, b mount) int { return strings.Compare(a.Destination, b.Destination) })
		name := c.service()
		other := found[name]
		isKnown := section(section(p.doc, "services"), name) != nil && c.Config.Labels[label+"oneoff"] != "True"
		stray := newItem(KindService, name, c.shortID())
		switch {
		case !isKnown && p.serves(c) && !p.leaveIfChosen(stray):
			p.account(stray, Open, `this container is from "docker compose run", `+
				"or its service is no longer in the Compose files: stop it, or add the service")
		case !isKnown:
		case p.serves(other) && p.serves(c) && !slices.Equal(other.Mounts, c.Mounts):
			return nil, errs.New(errs.Conflict, "each replica of %s has its own volumes: scale it to 1 first", name)
		case !p.serves(other):
			found[name] = c
		}
	}
	return found, nil
}

// activeServices says why each service that belongs to the running site does so.
func (p *planner) activeServices(containers map[string]container) map[string]string {
	services := section(p.doc, "services")
	reasons := map[string]string{}
	var add func(name, reason string)
	add = func(name, reason string) {
		reasons[name] = reason
		dependencies := section(section(services, name), "depends_on")
		for other := range dependencies {
			if reasons[other] == "" && section(dependencies, other)["condition"] == "service_completed_successfully" {
				add(other, "it runs again before "+name+`, as with "docker compose up"`)
			}
		}
	}
	isSiteDown := !slices.ContainsFunc(slices.Collect(maps.Values(containers)), p.serves)
	for _, name := range slices.Sorted(maps.Keys(containers)) {
		switch {
		case p.serves(containers[name]):
			add(name, "it runs")
		case isSiteDown && section(services, name)["profiles"] == nil:
			add(name, `the whole site is stopped, and "docker compose up" would start it`)
		}
	}
	return reasons
}

// decideService accounts for the service of a container, and reports whether it moves. A service at rest is not
// started unasked, because it may be one that fills the volumes with examples.
func (p *planner) decideService(c container, whyActive string) (moves bool) {
	item := newItem(KindService, c.service())
	service := section(section(p.doc, "services"), c.service())
	switch {
	case p.leaveIfChosen(item):
	case whyActive != "":
		p.account(item, Moves, "%s", whyActive)
		return true
	case p.isTaken(item):
		p.account(item, Moves, "it is stopped there, and starts here")
		return true
	case service["profiles"] != nil:
		p.account(item, Left, "it is stopped, and runs only with a profile; -take starts it here")
	default:
		p.account(item, Open, "it is stopped there; -take starts it here, on the site's data")
	}
	return false
}
