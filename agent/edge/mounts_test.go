package edge

import (
	"net/http"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/rpc/rpctest"
)

func TestAVolumeThatNothingMountsDelaysNoRequest(t *testing.T) {
	inBubble(t, says("saved"), func(t *testing.T, b *bubble) {
		b.putVolume("old", nil)
		b.mount("old", 2, nil)
		b.has(b.send(http.MethodPost), saved)
		b.putVolume("old", beginHandover(copiespb.Handover_REASON_TAKEOVER))
		b.has(b.send(http.MethodPost), saved)
		b.has(b.send(http.MethodGet), saved)
	})
}

func TestAVolumeCountsIfItIsMountedAtEitherEndOfARequest(t *testing.T) {
	mounted := &deploymentpb.Storage{MountedCopies: []string{"data"}}
	for _, versions := range [][2]*deploymentpb.Storage{{nil, mounted}, {mounted, nil}} {
		var proceed chan struct{}
		inBubble(t, delayed(&proceed), func(t *testing.T, b *bubble) {
			proceed = make(chan struct{})
			b.putVolume("data", restore)
			b.mount("data", 2, versions[0])
			v := b.send(http.MethodPost)
			b.mount("data", 3, versions[1])
			close(proceed)
			b.has(v, nothing)
			b.asked("data 2 on a") <- nil
			b.has(v, saved)
		})
	}
}

func TestAnOlderVersionThatStartsAgainMountsItsVolume(t *testing.T) {
	inBubble(t, says("saved"), func(t *testing.T, b *bubble) {
		b.putVolume("data", nil)
		b.mount("data", 2, nil)
		b.has(b.send(http.MethodPost), saved)
		older := b.Store.Read().Deployment("data-1")
		rpctest.Put(b.cluster.Fixture, &deploymentpb.Instance{Id: "again", App: older.GetApp(), DeploymentId: older.GetId()})
		v := b.send(http.MethodPost)
		b.asked("data 1 on a") <- nil
		b.has(v, saved)
	})
}

func TestAnAppThatStaysOnALostMachineDelaysNoOtherApp(t *testing.T) {
	inBubble(t, says("saved"), func(t *testing.T, b *bubble) {
		b.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web", "index"}}})
		b.putVolume("index", func(v *copiespb.Volume) {
			v.Writer = "c"
			v.Holders = []*copiespb.Holder{{Machine: "c"}}
		})
		for _, tc := range []struct {
			tiedBy      string
			lost, waits bool
		}{{"volume cache", false, true}, {"volume cache", true, false}, {"", true, true}} {
			b.mount("index", 1, &deploymentpb.Storage{MountedCopies: []string{"index"}, TiedBy: tc.tiedBy})
			machine := proto.CloneOf(b.Store.Read().Machine("c"))
			machine.DownSince = timestamppb.Now()
			machine.Lost = tc.lost
			rpctest.Put(b.cluster.Fixture, machine)
			v := b.send(http.MethodPost)
			if tc.waits {
				b.asked("index 1 on c") <- nil
			}
			b.has(v, saved)
		}
	})
}
