package edge

import (
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/copiespb"
	"waypoint/api/hostnamepb"
	"waypoint/api/machinepb"
	"waypoint/test/must"
)

// openSocket asks for a switch of protocols. The edge does not look at frames, so the tests send plain text.
func (b *bubble) openSocket() *visit {
	request, err := http.NewRequestWithContext(b.t.Context(), http.MethodGet, "http://web.localhost/", nil)
	must.NoError(b.t, err)
	request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
	v := b.do(request)
	b.t.Cleanup(func() {
		synctest.Wait()
		if v.answer != nil {
			v.answer.Body.Close()
		}
	})
	return v
}

func (b *bubble) say(socket *visit, text string) {
	b.t.Helper()
	synctest.Wait()
	_, err := io.WriteString(socket.answer.Body.(io.Writer), text)
	must.NoError(b.t, err)
	synctest.Wait()
}

// withSocket runs a test with an open WebSocket to an app on c, whose database is on a.
func withSocket(t *testing.T, test func(b *bubble, socket *visit)) {
	inBubble(t, echo, func(t *testing.T, b *bubble) {
		b.detach("on-a")
		b.runOn("c")
		b.putVolume("data", nil)
		socket := b.openSocket()
		b.has(socket, nothing)
		b.asked("data 1 on a") <- nil
		test(b, socket)
	})
}

func TestMessagesWaitAndShareConfirmations(t *testing.T) {
	withSocket(t, func(b *bubble, socket *visit) {
		for _, message := range []string{"1", "2", "3"} {
			b.say(socket, message)
		}
		b.has(socket, "101 [] $")
		b.asked("data 1 on a") <- nil
		b.has(socket, "101 [] 1$")
		b.asked("data 1 on a") <- nil
		b.has(socket, "101 [] 123$")
		b.askedNothing()

		b.say(socket, "4")
		<-time.After(confirmTimeout)
		b.has(socket, "101 [complete] 123$")
		if got := b.logged("d1", 1)[0]; got.GetFailure() != notCopied || got.GetCopyWaitNs() != 0 {
			b.t.Errorf("logged %v", got)
		}
	})
}

func TestAWebSocketOutlivesAMoveAndTheRebootAfterIt(t *testing.T) {
	withSocket(t, func(b *bubble, socket *visit) {
		b.putVolume("data", beginHandover(copiespb.Handover_REASON_MOVE))
		b.say(socket, "1")
		<-time.After(25 * time.Second)
		b.putVolume("data", activateOnB)
		b.asked("data 2 on b") <- nil
		b.say(socket, "2")
		b.asked("data 2 on b") <- nil
		b.has(socket, "101 [] 12$")
		b.Report("a", &machinepb.Facts{BootId: "second"})
		b.say(socket, "3")
		b.asked("data 2 on b") <- nil
		b.has(socket, "101 [] 123$")
	})
}

// The app's next message may be about a write that the takeover has lost.
func TestAWebSocketConfirmsNothingAfterATakeover(t *testing.T) {
	withSocket(t, func(b *bubble, socket *visit) {
		b.putVolume("data", beginHandover(copiespb.Handover_REASON_TAKEOVER))
		next := b.openSocket()
		b.putVolume("data", deposeWriter)
		b.putVolume("data", activateOnB)
		b.asked("data 2 on b") <- nil
		b.has(next, "101 [] $")
		b.say(socket, "saved")
		b.has(socket, "101 [complete] $")
		b.askedNothing()
	})
}

func TestAWebSocketWaitsForAVolumeThatAppears(t *testing.T) {
	inBubble(t, echo, func(t *testing.T, b *bubble) {
		socket := b.openSocket()
		b.say(socket, "1")
		b.putVolume("data", nil)
		b.say(socket, "2")
		b.has(socket, "101 [] 1$")
		b.asked("data 1 on a") <- nil
		b.has(socket, "101 [] 12$")
	})
}

func TestASiteCanAskForWebSocketsNotToWait(t *testing.T) {
	inBubble(t, echo, func(t *testing.T, b *bubble) {
		b.rules(web, &hostnamepb.Rules{AsynchronousWebsockets: true}, "")
		b.putVolume("data", nil)
		socket := b.openSocket()
		b.has(socket, "101 [] $")
		b.say(socket, "1")
		b.has(socket, "101 [] 1$")
		b.askedNothing()
	})
}
