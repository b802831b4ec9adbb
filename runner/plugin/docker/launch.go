package docker

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
	"waypoint/runner/plugin/image"
)

// These labels are on the containers and services of deployments, besides those of package engine.
const (
	labelExclusive  = "waypoint.exclusive"   // what only one deployment can use at a time: "volume data,port 8080"
	labelOtherPorts = "waypoint.other-ports" // the machine's ports that the app may open instead of PORT: "80,3000"
	labelAliases    = "waypoint.aliases"     // more names of a container in its networks: "db,mysql"
	labelHostname   = "waypoint.hostname"    // the hostname of a container, if the project file sets one
	labelSegments   = "waypoint.segments"    // what the app joins instead of the project's common network: "back,front"
)

// launch is what the instances of a deployment start, as containers or otherwise.
type launch struct {
	entrypoint, command []string
	env                 []string
	labels              map[string]string
	addEntrypoint       bool  // the image lacks the entrypoint that it is to start
	hostNetwork         bool  // otherwise the entrypoint cannot reach the servers
	relay               bool  // it reaches them through a relay, because the instances cannot share the machine's network
	otherPorts          []int // on which the app may listen instead of PORT
}

// imageSettings is what an image says about its containers.
type imageSettings struct {
	entrypoint, command []string
	ports               plugin.ImagePorts
}

// newLaunch returns how to start the instances of an image. Taken says that something else on the machine has the port of the body.
func newLaunch(req *plugin.DeployRequest, body *Body, image imageSettings, taken bool) (*launch, error) {
	under := req.Entrypoint.Binary != nil
	l := &launch{entrypoint: image.entrypoint, command: image.command, labels: labels(req, body)}
	if err := l.setCommand(body, under); err != nil {
		return nil, err
	}
	if under && req.Entrypoint.Loopback() {
		l.relay = body.ProjectNetwork || len(body.Networks)+len(body.tuning().Segments) > 0 || body.ServicePort != 0 && (*body.Replicas > 1 || taken)
		l.hostNetwork = !l.relay
	}
	port, variables := body.ServicePort, map[string]string{}
	switch {
	case port != 0:
	case body.NoPort:
		variables[envNoPort] = "1"
	case !under:
		port = plugin.DefaultPort
	default:
		port = l.choosePort(image.ports, req.Serving.Port, variables)
	}
	if l.relay {
		variables[envRelay] = relayDir
	}
	if under {
		body.tuning().addVariables(variables)
	}
	if segments := body.tuning().Segments; len(segments) > 0 {
		l.labels[labelSegments] = strings.Join(segments, ",")
	} else if under && !l.hostNetwork {
		l.labels[engine.LabelNames] = "true"
	}
	l.env = environment(req, body, port, variables)
	exclusive, err := l.exclusive(req.App, body, port)
	l.labels[labelExclusive] = strings.Join(exclusive, ",")
	return l, err
}

// choosePort returns PORT for an app whose project file has none, and adds the entrypoint's variables about other ports. In
// the machine's network it is 0, so that an app that listens on PORT leaves the image's own port to one that cannot.
func (l *launch) choosePort(image plugin.ImagePorts, serving int, variables map[string]string) (port int) {
	if !l.hostNetwork {
		port = image.Port()
	}
	if l.otherPorts = image.Others(port, serving); len(l.otherPorts) > 0 {
		variables[plugin.EnvOtherPorts] = plugin.JoinPorts(l.otherPorts)
	}
	if l.hostNetwork {
		l.labels[labelOtherPorts] = plugin.JoinPorts(l.otherPorts)
	} else if port != plugin.DefaultPort {
		// Release 0.1 gave each app that port, and other apps have it in their URLs.
		variables[plugin.EnvForwardPort] = strconv.Itoa(plugin.DefaultPort)
	}
	return port
}

// setCommand replaces the image's command by that of the body, and lets the entrypoint start it.
func (l *launch) setCommand(body *Body, underEntrypoint bool) error {
	program := image.EntrypointPath
	old := slices.Concat(l.entrypoint, l.command)
	present := image.StartsEntrypoint(old)
	if present {
		program = old[0] // somebody may have installed it elsewhere
	}
	if len(body.Entrypoint) > 0 {
		l.entrypoint, l.command = body.Entrypoint, nil
	}
	if len(body.Command) > 0 {
		l.command = body.Command
	}
	all := slices.Concat(l.entrypoint, l.command)
	if len(all) == 0 {
		return errs.New(errs.Invalid, `use "docker": set command: the image has neither ENTRYPOINT nor CMD`)
	}
	if underEntrypoint && !image.StartsEntrypoint(all) {
		l.entrypoint, l.addEntrypoint = slices.Concat([]string{program}, l.entrypoint), !present
	}
	return nil
}

// exclusive returns what only one deployment can use at a time. Several replicas say that the app's instances can share a
// directory.
func (l *launch) exclusive(app plugin.App, body *Body, port int) ([]string, error) {
	mounts, err := body.mounts(app)
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(append(written(mounts), body.otherNames...), func(item string) bool { return *body.Replicas > 1 && strings.HasPrefix(item, "directory ") })
	if l.hostNetwork && port != 0 {
		all = append(all, "port "+strconv.Itoa(port))
	}
	return all, nil
}

// environment returns the variables that are added to those of the image. Without a port,
// the entrypoint chooses one.
func environment(req *plugin.DeployRequest, body *Body, port int, defaults map[string]string) []string {
	all := maps.Clone(defaults)
	maps.Copy(all, body.StaticEnvironment)
	var env []string
	if !body.NoPort {
		delete(all, envPort)
		env = []string{envPort} // removes that of the image
	}
	if req.Entrypoint.Binary != nil {
		maps.Copy(all, req.Entrypoint.Environment(req.ID))
	}
	if port != 0 {
		env[0] += "=" + strconv.Itoa(port)
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		env = append(env, name+"="+all[name])
	}
	return env
}

// appLabels returns the labels of everything that belongs to an app in a workspace.
func appLabels(app plugin.App) map[string]string {
	return map[string]string{engine.LabelProject: app.Project, engine.LabelApp: app.Name, engine.LabelWorkspace: app.Workspace}
}

// labels returns the labels of all instances: those of the body and ours.
func labels(req *plugin.DeployRequest, body *Body) map[string]string {
	all := maps.Clone(body.Labels)
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, appLabels(req.App))
	all[engine.LabelDeployment], all[engine.LabelVersion] = req.ID, strconv.FormatUint(req.Sequence, 10)
	var external []string
	for _, text := range body.ExternalVolumes {
		name, _, _ := strings.Cut(text, ":")
		external = append(external, name)
	}
	if len(external) > 0 {
		all[labelExternal] = strings.Join(external, ",")
	}
	if body.shares != nil {
		all[labelShares] = string(body.shares)
	}
	return all
}
