package probe

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/api/logspb"
)

func served(path string) *logspb.Request {
	return &logspb.Request{Method: "GET", Host: "shop.test", Path: path, Status: 200, InstanceId: "i"}
}

func TestOnlyHarmlessRequestsAreRepeated(t *testing.T) {
	app := &deploymentpb.AppStatus{Urls: []string{"http://web.localhost:9703/", "https://shop.test/"}}
	requests := []*logspb.Request{
		{Method: "POST", Path: "/order", Status: 200, InstanceId: "i"},
		{Method: "GET", Path: "/account", Status: 200, InstanceId: "i", HasCredentials: proto.Bool(true)},
		{Method: "GET", Path: "/.env", Status: 404, InstanceId: "i"},
		{Method: "GET", Path: "/redirected", Status: 301},
	}
	for path := range strings.FieldsSeq("/2026/03/Strawberries /cart /cart /reset/kQz81LmPa0 /leave/ann%40shop.test /app.js * /%z") {
		requests = append(requests, served(path))
	}
	for name := range strings.FieldsSeq("logo-Bq3_x9Ld.svg font--k7fA-mW.woff2 a.Dk_fA2mW.png") {
		requests = append(requests, served("/assets/"+name))
	}
	requests = append(requests, served("/logo-2026-red.svg"))
	want := []Path{
		{URL: "http://web.localhost:9703/"},
		{URL: "https://shop.test/cart", Production: 200},
		{URL: "https://shop.test/2026/03/Strawberries", Production: 200},
		{URL: "https://shop.test/logo-2026-red.svg", Production: 200},
	}
	if got := choose(app, requests, maxPaths); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestChosenPathsAreFewAndPrintableAndKeepTheirHost(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{"/", "//", "a", ".", "%0A", "%1b", "\x1b", "\u009b", " ", "#", "?", ":", "@", "http://other.test"}
	for range 200 {
		var requests []*logspb.Request
		for range 200 {
			path := ""
			for range random.IntN(6) {
				path += parts[random.IntN(len(parts))]
			}
			requests = append(requests, served(path))
		}
		for i, p := range choose(&deploymentpb.AppStatus{Urls: []string{"https://shop.test/"}}, requests, 10) {
			u, err := url.Parse(p.URL)
			if i >= 10 || err != nil || u.Host != "shop.test" || fmt.Sprintf("%+q", p.URL) != `"`+p.URL+`"` {
				t.Fatalf("path %d is %q", i, p.URL)
			}
		}
	}
}
