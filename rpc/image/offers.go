package image

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"waypoint/api/imagepb"
	"waypoint/errs"
)

const (
	maxOffers         = 4096 // the limit of open offers on one node
	maxRegistryOffers = 32   // the limit of open offers of one registry
	maxRegistryID     = 64   // bytes
)

// offer is a stream on which a registry answers one request at a time.
type offer struct {
	registry string
	copies   bool // the stream is for requests for copies, which take long; the other streams are for blobs
	stream   grpc.BidiStreamingServer[imagepb.Offer, imagepb.Request]
	busy     bool // guarded by offers.mu
}

// offers are the streams of all registries that are connected to this node.
type offers struct {
	mu      sync.Mutex
	open    map[*offer]struct{}
	changed chan struct{} // closed when an offer is added, free again or removed
}

func newOffers() offers {
	return offers{open: map[*offer]struct{}{}, changed: make(chan struct{})}
}

// notify wakes those who wait for a change. The caller holds mu.
func (s *offers) notify() {
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *offers) add(o *offer) error {
	if o.registry == "" || len(o.registry) > maxRegistryID {
		return errs.New(errs.Invalid,
			"the first message must have the registry's ID, with at most %d bytes", maxRegistryID)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ofRegistry := 0
	for other := range s.open {
		if other.registry == o.registry {
			ofRegistry++
		}
	}
	if ofRegistry >= maxRegistryOffers || len(s.open) >= maxOffers {
		return errs.New(errs.Exhausted,
			"this node has %d streams of registries, %d of them of this one: close some", len(s.open), ofRegistry)
	}
	s.open[o] = struct{}{}
	s.notify()
	return nil
}

// remove removes an offer whose stream has ended, once nobody uses it.
func (s *offers) remove(o *offer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, o)
	for o.busy {
		changed := s.changed
		s.mu.Unlock()
		<-changed
		s.mu.Lock()
	}
	s.notify()
}

// take waits for a free stream of a registry. The caller releases it.
func (s *offers) take(ctx context.Context, registry string, copies bool) (*offer, error) {
	for {
		s.mu.Lock()
		gone := true
		for o := range s.open {
			if o.registry != registry || o.copies != copies {
				continue
			}
			gone = false
			if !o.busy {
				o.busy = true
				s.mu.Unlock()
				return o, nil
			}
		}
		changed := s.changed
		s.mu.Unlock()
		if gone {
			return nil, errs.New(errs.NotFound, "registry %s has disconnected", registry)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (s *offers) release(o *offer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o.busy = false
	s.notify()
}

// registries returns the IDs of all registries but one, in random order, so that they share the load.
func (s *offers) registries(except string, copies bool) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := map[string]bool{except: true}
	var list []string
	for o := range s.open {
		if o.copies == copies && !known[o.registry] {
			known[o.registry] = true
			list = append(list, o.registry)
		}
	}
	return list
}
