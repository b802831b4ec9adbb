package ui

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/volumepb"
)

func TestPartsOfAProjectAreJoinedByWhatTheyUse(t *testing.T) {
	database := func(name string) *databasepb.Status {
		return &databasepb.Status{Database: &databasepb.Database{App: &apppb.Ref{App: name}}}
	}
	files := &deploymentpb.Volume{Name: "api"} // A volume may have the name of an app.
	w := &workspaceParts{
		apps: []*deploymentpb.AppStatus{
			{App: &apppb.Ref{App: "api"}, Deployment: &deploymentpb.Deployment{Uses: []string{"cache", "gone"}}, Volumes: []*deploymentpb.Volume{files}},
			{App: web, Deployment: &deploymentpb.Deployment{Uses: []string{"api"}}, Urls: []string{"https://shop.test"}},
		},
		databases: []*databasepb.Status{database("cache"), database("db")},
		volumes:   []*volumepb.Volume{{Volume: files}},
	}
	var got []string
	for _, b := range w.boxes(time.Now()) {
		for _, used := range b.Uses {
			got = append(got, fmt.Sprintf("%s>%s %s %t", b.Name, used.Kind, used.Name, used.Implied))
		}
	}
	equal(t, strings.Join(got, ", "), "Visitors>app web false, api>database cache false, api>database db true, api>volume api false, "+
		"web>app api false, web>database db true")
}

func TestDiagramsHaveALineForEachUseAndNoOther(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var joined func(from, to *box) bool
	joined = func(from, to *box) bool {
		return slices.ContainsFunc(to.from, func(b *box) bool {
			return b.column == to.column-1 && (b == from || b.Kind == "" && joined(from, b))
		})
	}
	for round := range 400 {
		cycles := round%2 == 0
		var boxes []*box
		for range 1 + random.IntN(10) {
			boxes = append(boxes, &box{Kind: "app"})
		}
		for range 15 {
			if i, j := random.IntN(len(boxes)), random.IntN(len(boxes)); i < j || cycles {
				boxes[i].Uses = append(boxes[i].Uses, boxes[j])
			}
		}
		random.Shuffle(len(boxes), func(i, j int) { boxes[i], boxes[j] = boxes[j], boxes[i] })
		newDiagram(boxes)
		for _, a := range boxes {
			for _, b := range boxes {
				want := slices.Contains(a.Uses, b) && (!cycles || a.column < b.column)
				if joined(a, b) != want {
					t.Fatalf("round %d: a line from %+v to %+v is wanted: %t", round, a, b, want)
				}
			}
		}
	}
}
