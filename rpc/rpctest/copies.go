package rpctest

import (
	"fmt"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/internal/ids"
)

// Copies registers the machines a, b and c, and deploys shop/web with the volume "data", which a writes to and the
// others confirm. It returns the volume's ID, and the texts of the machines' tokens.
func Copies(f *Fixture) (id string, tokens map[string]string) {
	f.t.Helper()
	tokens = map[string]string{}
	for i, name := range []string{"a", "b", "c"} {
		tokens[name] = f.Machine(name, fmt.Sprint("192.0.2.", i+1))
		f.Report(name, &machinepb.Facts{BootId: "boot1", Store: &copiespb.StoreFacts{Key: []byte(name)}})
	}
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	fence, _ := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default"})
	id = ids.New()
	request := &copiespb.ProvideRequest{Fence: fence, Name: "data", Options: &copiespb.Options{Copies: 3}, Writer: "a"}
	provide := &commandpb.Command_CopiesProvide{CopiesProvide: &commandpb.CopiesProvide{Id: id, Request: request}}
	applyAs(f, commandpb.JobTokenID(fence.GetJobId(), 1), provide)
	Hold(f, id, "a", &copiespb.Holding{Generation: 1, Writing: true})
	confirmers := &copiespb.SetConfirmersRequest{Id: id, Generation: 1, Confirmers: []string{"b", "c"}}
	applyAs(f, f.Store.Read().Machine("a").GetTokenId(),
		&commandpb.Command_CopiesConfirmers{CopiesConfirmers: &commandpb.CopiesConfirmers{Request: confirmers}})
	f.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
		Deployment: &deploymentpb.Deployment{
			Id:      ids.New(),
			App:     &apppb.Ref{Project: "shop", App: "web", Workspace: "default"},
			Storage: &deploymentpb.Storage{MountedCopies: []string{id}},
		},
	}})
	return id, tokens
}

// Hold reports what a registered machine has of a volume, as its machine service.
func Hold(f *Fixture, id, machine string, holding *copiespb.Holding) {
	f.t.Helper()
	report := &commandpb.CopiesReport{Request: &copiespb.ReportRequest{Id: id, Holding: holding}}
	applyAs(f, f.Store.Read().Machine(machine).GetTokenId(), &commandpb.Command_CopiesReport{CopiesReport: report})
}

func applyAs(f *Fixture, tokenID string, kind commandpb.Kind) {
	f.t.Helper()
	f.mustApply(&commandpb.Command{RequestId: ids.New(), TokenId: tokenID, Kind: kind})
}
