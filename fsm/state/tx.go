package state

import "waypoint/internal/access"

// Tx reads the state as it was at one moment. Every kind of object adds its
// queries. What they return is shared with other readers: clone a message
// before changing it. A missing object is nil.
//
// A reference or filter field that is empty matches everything. Lists of
// operations are newest first, lists of named things are sorted by name.
type Tx struct {
	*reader
	metaQueries
	clusterQueries
	tokenQueries
	projectQueries
	configQueries
	buildQueries
	deploymentQueries
	releaseQueries
	instanceQueries
	runnerQueries
	jobQueries
	volumeQueries
	requestQueries
	commandQueries
	lockQueries
	databaseQueries
	hostnameQueries
	siteQueries
	certificateQueries
}

// clusterQueries are about the servers, and whom they notify.
type clusterQueries struct {
	nodeQueries
	notifyQueries
}

// commandQueries are about commands that run in instances.
type commandQueries struct {
	execQueries
	scheduleQueries
}

// reader is the basis of all queries: a consistent view, and the watch set that
// records what they read.
type reader struct {
	tables   *tables
	contents contents
	requests *requestLog
	replaced <-chan struct{}
	watches  *WatchSet     // nil: nothing is noted
	scope    *access.Scope // nil: nothing is hidden
}

func newTx(r *reader) *Tx {
	return &Tx{
		reader:             r,
		metaQueries:        metaQueries{r},
		clusterQueries:     clusterQueries{nodeQueries{r}, notifyQueries{r}},
		tokenQueries:       tokenQueries{r},
		projectQueries:     projectQueries{r},
		configQueries:      configQueries{r},
		buildQueries:       buildQueries{r},
		deploymentQueries:  deploymentQueries{r},
		releaseQueries:     releaseQueries{r},
		instanceQueries:    instanceQueries{r},
		runnerQueries:      runnerQueries{r},
		jobQueries:         jobQueries{r},
		volumeQueries:      volumeQueries{r},
		requestQueries:     requestQueries{r},
		commandQueries:     commandQueries{execQueries{r}, scheduleQueries{r}},
		lockQueries:        lockQueries{r},
		databaseQueries:    databaseQueries{r},
		hostnameQueries:    hostnameQueries{r},
		siteQueries:        siteQueries{r},
		certificateQueries: certificateQueries{r},
	}
}

// Size returns what Store.Size does, for this view.
func (r *reader) Size() int64 { return r.contents.size }

// Watch returns the same view, but its queries add what they read to ws. A
// restore also fires ws.
func (r *reader) Watch(ws *WatchSet) *Tx {
	watched := *r
	watched.watches = ws
	ws.add(r.replaced)
	return newTx(&watched)
}

// observe notes that the rows whose keys begin with the prefix are read from a tree.
func (r *reader) observe(tree int, prefix []byte) {
	if r.watches != nil {
		r.watches.add(r.contents.tree(tree).Watch(prefix))
	}
}
