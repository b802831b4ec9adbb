package compose_test

import (
	"testing"

	"waypoint/runner/projectfile"
)

func TestAServiceSetsItsConcurrencyAndRetries(t *testing.T) {
	const text = `services:
  fixed:
    image: shop
    ports: ["8080:80"]
    healthcheck: { test: "true", retries: 10 }
    x-waypoint: { concurrency: 8 }
  free:
    image: chat
    ports: ["8081:80"]
    healthcheck: { test: "true" }
    x-waypoint: { concurrency: unlimited }
`
	bothWays(t, files{"compose.yaml": text}, nil, func(t *testing.T, p *projectfile.Project) {
		equal(t, "the fixed limit", p.App("fixed").Rules.GetConcurrency(), uint32(8))
		equal(t, "no limit", p.App("free").Rules.GetUnlimitedConcurrency(), true)
		equal(t, "given retries", p.App("fixed").Service.GetHealth().GetRetries(), uint32(10))
		equal(t, "default retries", p.App("free").Service.GetHealth().GetRetries(), uint32(0))
	})
}
