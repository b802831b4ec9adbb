package ui

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"google.golang.org/grpc"

	"waypoint/api/machinepb"
	"waypoint/internal/token"
	"waypoint/test/loopback"
	"waypoint/test/must"
)

// recordSpareMachine registers the machine "spare", which is off.
func recordSpareMachine(t *testing.T, conn grpc.ClientConnInterface) {
	addr, _, err := net.SplitHostPort(loopback.AnyPort())
	must.NoError(t, err)
	machines := machinepb.NewMachineServiceClient(conn)
	_, err = machines.Register(t.Context(), &machinepb.RegisterRequest{
		Machine: &machinepb.Machine{Name: "spare", SystemId: "spare", Addr: addr}, SecretHash: token.New().Hash(),
	})
	must.NoError(t, err)
	t.Cleanup(func() {
		_, err := machines.Remove(context.Background(), &machinepb.RemoveRequest{Name: "spare"})
		must.NoError(t, err)
	})
}

func TestAMachineIsDrainedAndResumed(t *testing.T) {
	c, err := site.Dial(0)
	must.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	recordSpareMachine(t, c.Conn())
	byHand(t, "/machines/spare", func(_ *testing.T, b *browser, h hand, name string) {
		h.press(b, "Drain")
		b.shows("until you resume it")
		h.press(b, "Drain")
		b.poll(`document.querySelector("form[action$=resume]") !== null`)
		if name == "mouse" {
			inspect(b, "machine")
		}
		h.press(b, "Resume")
		b.poll(`document.querySelector("a[href$=drain]") !== null`)
	})
}

// refusesARestore goes from the list of data to the restore of the volume "uploads", whose machine has no runner.
func refusesARestore(b *browser) {
	b.expect("status of 40")
	mouse{}.press(b, "uploads")
	b.shows("Only this machine has the files")
	inspect(b, "volume")
	keys := keyboard{}
	keys.press(b, "Restore on another machine")
	b.reaches("Leave this empty for the newest backup")
	b.replaceValue("at", time.Now().Add(-15*time.Minute).Format("2006-01-02T15:04"))
	keys.press(b, "Continue")
	b.shows("where no runner is connected")
	keys.focus(b, "Machine")
	b.do("choose the next machine", chromedp.KeyEvent(kb.ArrowDown))
	keys.press(b, "Continue")
	b.shows("Volume uploads moves to")
	keys.fill(b, "Type uploads to confirm", "upload")
	keys.press(b, "Restore")
	b.shows("nothing was done")
	inspect(b, "restore")
}
