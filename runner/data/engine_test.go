package data_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"waypoint/database"
	"waypoint/internal/ids"
	"waypoint/test/must"
)

// fakeEngine is the Docker engine of the machine "a". A volume holds one word, and a container does with the words what
// its program would do with files. A real engine takes seconds for what these tests repeat hundreds of times.
type fakeEngine struct {
	world *world

	mu         sync.Mutex
	volumes    map[string]*fakeVolume
	containers map[string]*fakeContainer
	outputs    map[string]string // of commands, by their IDs
}

type fakeVolume struct {
	Name    string
	Labels  map[string]string
	content string
}

type fakeContainer struct {
	container.Config
	HostConfig container.HostConfig

	id      string
	state   container.ContainerState
	mounts  map[string]string // the names of volumes, by their paths
	input   net.Conn          // nil unless a job has attached
	removed chan struct{}
}

func (c *fakeContainer) runs() bool { return c.state == container.StateRunning }

type object = map[string]any

// An engineCall returns the status and the body of an answer. The engine is locked meanwhile.
type engineCall func(*http.Request) (int, any)

func always(status int, body any) engineCall {
	return func(*http.Request) (int, any) { return status, body }
}

// startEngine starts an engine, and lets the test's process use it.
func startEngine(w *world) *fakeEngine {
	e := &fakeEngine{
		world: w, volumes: map[string]*fakeVolume{}, containers: map[string]*fakeContainer{}, outputs: map[string]string{},
	}
	mux := http.NewServeMux()
	image := object{"Id": "sha256:1", "Os": "linux", "Config": object{"Env": []string{"MEMBER_SUPERVISOR_REVISION=999999999"}}}
	importImage := func(r *http.Request) (int, any) {
		layer, _ := io.ReadAll(r.Body)
		image["RootFS"] = object{"Layers": []string{fmt.Sprintf("sha256:%x", sha256.Sum256(layer))}}
		return 200, nil
	}
	for pattern, call := range map[string]engineCall{
		"GET /info":                   always(200, object{"ID": "machine-a", "Name": host, "OSType": "linux"}),
		"GET /version":                always(200, object{"Os": "linux", "Arch": "amd64", "Version": "28.0.0"}),
		"GET /services":               always(503, object{"message": "no swarm"}),
		"GET /networks":               always(200, []object{}),
		"GET /networks/{name}":        always(200, object{}),
		"GET /images/json":            always(200, []object{}),
		"GET /images/{name...}":       always(200, image),
		"POST /images/{name...}":      always(201, nil),
		"POST /images/create":         importImage,
		"GET /volumes":                e.listVolumes,
		"GET /volumes/{name}":         e.inspectVolume,
		"POST /volumes/create":        e.createVolume,
		"DELETE /volumes/{name}":      e.removeVolume,
		"GET /containers/json":        e.listContainers,
		"GET /containers/{id}/json":   always(200, object{"State": object{"Running": true}}),
		"GET /containers/{id}/logs":   always(200, frame("PostgreSQL 18")),
		"POST /containers/create":     e.createContainer,
		"POST /containers/{id}/start": e.onContainer(e.start),
		"POST /containers/{id}/stop":  e.onContainer(func(c *fakeContainer) { c.state = container.StateExited }),
		"DELETE /containers/{id}":     e.onContainer(e.remove),
		"POST /containers/{id}/exec":  e.exec,
		"GET /exec/{id}/json":         always(200, object{}),
	} {
		mux.HandleFunc(pattern, func(out http.ResponseWriter, r *http.Request) { e.answer(out, r, call) })
	}
	mux.HandleFunc("POST /containers/{id}/attach", e.attach)
	mux.HandleFunc("POST /containers/{id}/wait", e.wait)
	mux.HandleFunc("POST /exec/{id}/start", e.sendOutput)
	outer := http.NewServeMux()
	outer.HandleFunc("/_ping", func(out http.ResponseWriter, _ *http.Request) { out.Header().Set("Api-Version", "1.44") })
	outer.Handle("/v1.44/", http.StripPrefix("/v1.44", mux))

	dir, err := os.MkdirTemp("", "engine") // The directory of a test is too long for a socket.
	must.NoError(w.t, err)
	w.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	listener, err := net.Listen("unix", filepath.Join(dir, "socket"))
	must.NoError(w.t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: outer}}
	server.Start()
	w.t.Cleanup(server.Close)
	w.t.Setenv("DOCKER_HOST", "unix://"+listener.Addr().String())
	must.NoError(w.t, os.WriteFile(filepath.Join(dir, "docker"), []byte("#!/bin/sh\n"), 0o755)) // It builds images.
	for _, name := range []string{"PATH", "DOCKER_CONFIG", "XDG_STATE_HOME"} {
		w.t.Setenv(name, dir)
	}
	return e
}

// answer makes a call, which is a step of the test if it can change anything.
func (e *fakeEngine) answer(out http.ResponseWriter, r *http.Request, call engineCall) {
	var status int
	var body any
	err := e.world.cut.take(r.Pattern, r.Method != http.MethodGet, func() error {
		e.mu.Lock()
		defer e.mu.Unlock()
		status, body = call(r)
		return nil
	})
	if err != nil {
		status, body = 500, object{"message": err.Error()}
	}
	out.Header().Set("Content-Type", "application/json")
	out.WriteHeader(status)
	if raw, isRaw := body.([]byte); isRaw {
		_, _ = out.Write(raw)
	} else if body != nil {
		_ = json.NewEncoder(out).Encode(body)
	}
}

// frame returns a text as the standard output of a container.
func frame(text string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{1, 0, 0, 0}, uint32(len(text))), text...)
}

func decode[T any](r *http.Request) *T {
	value := new(T)
	_ = json.NewDecoder(r.Body).Decode(value)
	return value
}

// matches reports whether something with these labels and volumes passes the filters of a request.
func matches(r *http.Request, labels, mounts map[string]string) bool {
	var filters map[string]map[string]bool
	_ = json.Unmarshal([]byte(r.FormValue("filters")), &filters)
	for label := range filters["label"] {
		name, value, hasValue := strings.Cut(label, "=")
		if labels[name] == "" || hasValue && labels[name] != value {
			return false
		}
	}
	for name := range filters["volume"] {
		if !slices.Contains(slices.Collect(maps.Values(mounts)), name) {
			return false
		}
	}
	return true
}

func (e *fakeEngine) listVolumes(r *http.Request) (int, any) {
	var list []*fakeVolume
	for _, v := range e.volumes {
		if matches(r, v.Labels, nil) {
			list = append(list, v)
		}
	}
	return 200, object{"Volumes": list}
}

func (e *fakeEngine) inspectVolume(r *http.Request) (int, any) {
	if v := e.volumes[r.PathValue("name")]; v != nil {
		return 200, v
	}
	return 404, object{"message": "no such volume"}
}

func (e *fakeEngine) createVolume(r *http.Request) (int, any) {
	v := decode[fakeVolume](r)
	return 201, e.provide(v.Name, v.Labels)
}

func (e *fakeEngine) provide(name string, labels map[string]string) *fakeVolume {
	if e.volumes[name] == nil {
		e.volumes[name] = &fakeVolume{Name: name, Labels: labels}
	}
	return e.volumes[name]
}

func (e *fakeEngine) removeVolume(r *http.Request) (int, any) {
	name := r.PathValue("name")
	if e.isUsed(name) {
		return 409, object{"message": "volume is in use"}
	}
	delete(e.volumes, name)
	return 204, nil
}

func (e *fakeEngine) isUsed(volume string) bool {
	for _, c := range e.containers {
		if slices.Contains(slices.Collect(maps.Values(c.mounts)), volume) {
			return true
		}
	}
	return false
}

func (e *fakeEngine) listContainers(r *http.Request) (int, any) {
	list := []container.Summary{}
	for _, c := range e.containers {
		summary := container.Summary{ID: c.id, Labels: c.Labels, State: c.state}
		for _, name := range c.mounts {
			summary.Mounts = append(summary.Mounts, container.MountPoint{Name: name})
		}
		if matches(r, c.Labels, c.mounts) {
			list = append(list, summary)
		}
	}
	return 200, list
}

func (e *fakeEngine) createContainer(r *http.Request) (int, any) {
	c := decode[fakeContainer](r)
	c.id = ids.New()
	c.state = container.StateCreated
	c.mounts = map[string]string{}
	c.removed = make(chan struct{})
	for _, m := range c.HostConfig.Mounts {
		switch {
		case m.Type != mount.TypeVolume:
		case m.Source == "":
			c.mounts[m.Target] = e.provide("anonymous-"+ids.New(), nil).Name
		default:
			c.mounts[m.Target] = e.provide(m.Source, nil).Name
		}
	}
	for _, other := range c.HostConfig.VolumesFrom {
		maps.Copy(c.mounts, e.containers[other].mounts)
	}
	e.containers[c.id] = c
	return 201, object{"Id": c.id}
}

func (e *fakeEngine) onContainer(do func(*fakeContainer)) engineCall {
	return func(r *http.Request) (int, any) {
		c := e.containers[r.PathValue("id")]
		if c == nil {
			return 404, object{"message": "no such container"}
		}
		do(c)
		return 204, nil
	}
}

func (e *fakeEngine) remove(c *fakeContainer) {
	if e.containers[c.id] == nil {
		return
	}
	delete(e.containers, c.id)
	for _, name := range c.mounts {
		if strings.HasPrefix(name, "anonymous-") && !e.isUsed(name) {
			delete(e.volumes, name)
		}
	}
	if c.input != nil {
		c.input.Close()
	}
	close(c.removed)
}

// at returns the volume that a container has at a path, or at the directory above it.
func (e *fakeEngine) at(c *fakeContainer, path string) *fakeVolume {
	if name, found := c.mounts[path]; found {
		return e.volumes[name]
	}
	return e.volumes[c.mounts[filepath.Dir(path)]]
}

func (e *fakeEngine) start(c *fakeContainer) {
	c.state = container.StateRunning
	switch {
	case c.Labels["waypoint.member"] != "":
		e.startMember(c)
	case slices.Contains(c.Entrypoint, "--stage-files"):
		e.at(c, "/restore/data").content = wanted
		e.remove(c)
	case slices.Contains(c.Entrypoint, "--swap"):
		e.swapFiles(c)
		e.remove(c)
	}
}

// startMember restores a database that has no data yet. A position in the archive stands for the data at that position.
func (e *fakeEngine) startMember(c *fakeContainer) {
	e.at(c, database.BackupsDir).content = "backups"
	data := e.at(c, database.DataDir)
	origin := e.world.Store.Read().Database(c.Labels["waypoint.database"]).GetSpec().GetOrigin()
	hasBackups := origin.GetStore() != nil || c.mounts[database.OriginDir] != "" && e.at(c, database.OriginDir).content != ""
	if data.content == "" && hasBackups {
		data.content = origin.GetLsn()
	}
}

func (e *fakeEngine) swapFiles(c *fakeContainer) {
	if before := c.mounts["/before"]; before != "" {
		e.volumes[before].content = e.at(c, "/data").content
	}
	e.at(c, "/data").content = e.at(c, "/restore/data").content
}

// exec runs restic, or the script that swaps files. The ID of restic's only snapshot is what that snapshot holds.
func (e *fakeEngine) exec(r *http.Request) (int, any) {
	c, argv, id := e.containers[r.PathValue("id")], decode[container.ExecCreateRequest](r).Cmd, ids.New()
	switch {
	case slices.Contains(argv, "snapshots"):
		e.outputs[id] = fmt.Sprintf(`[{"id":%q,"time":"2020-01-01T00:00:00Z"}]`, wanted)
	case slices.Contains(argv, "stats"):
		e.outputs[id] = `{"total_size":1}`
	case slices.Contains(argv, "--verify"):
		e.at(c, "/restore/data").content = wanted
	case slices.Contains(argv, "cp -a"):
		e.swapFiles(c)
	}
	return 201, object{"Id": id}
}

// upgrade takes over the connection of a request.
func upgrade(out http.ResponseWriter, r *http.Request) net.Conn {
	_, _ = io.Copy(io.Discard, r.Body)
	conn, _, _ := http.NewResponseController(out).Hijack() // This works for HTTP/1.
	return conn
}

const upgraded = "HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n"

func (e *fakeEngine) sendOutput(out http.ResponseWriter, r *http.Request) {
	conn := upgrade(out, r)
	defer conn.Close()
	e.mu.Lock()
	defer e.mu.Unlock()
	_, _ = io.Copy(conn, bytes.NewReader(append([]byte(upgraded), frame(e.outputs[r.PathValue("id")])...)))
}

// attach ends a container that runs with its input, as the engine does with a toolbox.
func (e *fakeEngine) attach(out http.ResponseWriter, r *http.Request) {
	conn := upgrade(out, r)
	e.mu.Lock()
	c := e.containers[r.PathValue("id")]
	c.input = conn
	e.mu.Unlock()
	_, _ = io.WriteString(conn, upgraded)
	_, _ = io.Copy(io.Discard, conn)
	e.mu.Lock()
	defer e.mu.Unlock()
	if c.runs() {
		e.remove(c)
	}
}

func (e *fakeEngine) wait(out http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	c := e.containers[r.PathValue("id")]
	e.mu.Unlock()
	_ = http.NewResponseController(out).Flush()
	if c != nil && r.FormValue("condition") == string(container.WaitConditionRemoved) {
		select {
		case <-c.removed:
		case <-r.Context().Done():
		}
	}
	_, _ = io.WriteString(out, `{"StatusCode":0}`)
}

// member returns the running container of a database's only member, or nil. The caller holds mu.
func (e *fakeEngine) member(databaseID string) *fakeContainer {
	for _, c := range e.containers {
		if c.runs() && c.Labels["waypoint.database"] == databaseID {
			return c
		}
	}
	return nil
}
