package instance

import (
	"testing"

	"waypoint/api/entrypointpb"
)

func TestARestartWaitsForTheFirstConfiguration(t *testing.T) {
	restart := &entrypointpb.Down{Kind: &entrypointpb.Down_Restart{Restart: &entrypointpb.Restart{}}}
	config := &entrypointpb.Down{Kind: &entrypointpb.Down_Config{Config: &entrypointpb.Config{}}}
	o := &outbox{restart: restart}
	if got := o.next(); got != nil {
		t.Fatalf("%v is sent before any configuration", got)
	}
	o.config = config
	o.ready = true
	for _, want := range []*entrypointpb.Down{config, restart, nil} {
		if got := o.next(); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
