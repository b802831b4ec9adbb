package runner

import (
	"fmt"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
)

func TestHealthCheckFollowsTheImage(t *testing.T) {
	service := &deploymentpb.Service{ImageHealth: &deploymentpb.HealthCheck{Timeout: durationpb.New(7 * time.Second)}}
	for _, c := range []struct {
		check container.HealthConfig
		shell []string
		want  string
	}{
		{container.HealthConfig{Test: []string{"CMD", "ping"}, Interval: time.Millisecond, Timeout: time.Hour}, nil, "[ping] 1s 7s 1m0s"},
		{container.HealthConfig{Test: []string{"CMD-SHELL", "ping"}}, nil, "[/bin/sh -c ping] 30s 7s 1m30s"},
		{container.HealthConfig{Test: []string{"CMD-SHELL", "ping"}, StartPeriod: time.Minute, Retries: 8}, []string{"bash", "-c"}, "[bash -c ping] 30s 7s 5m0s"},
	} {
		setImageHealth(service, &c.check, c.shell)
		health := service.GetHealth()
		if got := fmt.Sprint(health.GetCommand(), health.Every(), health.Limit(), service.StartLimit()); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
	setImageHealth(service, &container.HealthConfig{Test: []string{"NONE"}}, nil)
	if service.GetHealth() != nil {
		t.Errorf("an image without a check has left %v", service.GetHealth())
	}
}
