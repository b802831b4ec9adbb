package exec

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/window"
	"waypoint/protocol"
)

// readInput reads standard input. It pauses while the window is full.
func (c *remoteCommand) readInput() {
	buffer := make([]byte, window.MaxBlock)
	for c.awaitInputRoom() {
		n, err := c.cfg.Stdin.Read(buffer)
		c.mu.Lock()
		c.input.Write(buffer[:n])
		c.inputEOF = err != nil
		c.changed.Broadcast()
		c.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// awaitInputRoom waits until there is room for another block. It reports false when the session has ended.
func (c *remoteCommand) awaitInputRoom() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.input.Buffered() > window.Size-window.MaxBlock && !c.finished() {
		c.changed.Wait()
	}
	return !c.finished()
}

// writeOutput writes output in the order in which it came, until the session has
// ended and all is written.
func (c *remoteCommand) writeOutput() {
	for {
		p, ok := c.nextOutput()
		if !ok {
			return
		}
		to := c.cfg.Stdout
		if p.output == stderrIndex {
			to = c.cfg.Stderr
		}
		if _, err := to.Write(p.data); err != nil {
			c.abort(fmt.Errorf("exec: write output: %w", err))
			return
		}
		c.outputWritten(p)
	}
}

func (c *remoteCommand) nextOutput() (piece, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.unwritten) == 0 {
		if c.finished() {
			return piece{}, false
		}
		c.changed.Wait()
	}
	p := c.unwritten[0]
	c.unwritten[0] = piece{}
	c.unwritten = c.unwritten[1:]
	return p, true
}

func (c *remoteCommand) outputWritten(p piece) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outputs[p.output].Consume(len(p.data))
	unacked := c.outputs[stdoutIndex].Unacked() + c.outputs[stderrIndex].Unacked()
	if c.stream != nil && unacked >= window.AckInterval {
		c.stream.ackDue = true
	}
	c.changed.Broadcast()
}

// watchSignals forwards signals and sends pings until over is closed.
func (c *remoteCommand) watchSignals(over <-chan struct{}) {
	interrupts := 0
	ping := time.NewTicker(protocol.Heartbeat)
	defer ping.Stop()
	for {
		select {
		case <-over:
			return
		case sig := <-c.cfg.Signals:
			if sig == syscall.SIGINT || sig == syscall.SIGTERM {
				interrupts++
			}
			if interrupts >= maxInterrupts {
				c.abort(errs.New(errs.Canceled, "exec: interrupted; the command may run for a few more seconds"))
				continue
			}
			c.forward(sig)
		case <-ping.C:
			c.mu.Lock()
			if c.stream != nil {
				c.stream.pingDue = true
			}
			c.changed.Broadcast()
			c.mu.Unlock()
		}
	}
}

// forward queues a signal for the command. While there is no stream, up to
// maxSignals signals wait.
func (c *remoteCommand) forward(sig os.Signal) {
	number, _ := sig.(syscall.Signal)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changed.Broadcast()
	if sig == syscall.SIGWINCH {
		c.resized = c.cfg.Size != nil
		return
	}
	if len(c.signals) < maxSignals {
		c.signals = append(c.signals, &execpb.Input{Kind: &execpb.Input_Signal{Signal: int32(number)}})
	}
}
