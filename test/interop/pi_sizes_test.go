//go:build linux && (amd64 || arm64)

package interop

import (
	"fmt"
	"net"
	"testing"

	"edged/test/kit/pi"
)

// mostCPU is the share of a board's CPU that a site may use, so that the other half is spare.
const mostCPU = 0.5

// A board is tried with these steps, up to the first that it cannot carry. A node takes at most 10,240 MQTT clients.
var (
	deviceSteps = []int{100, 200, 500, 1000, 2000, 3000, 5000, 10_000}
	rateSteps   = []int{5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 20_000}
)

// TestPiBench_sizes prints what a single node carries on each board, with half of the CPU to spare.
func TestPiBench_sizes(t *testing.T) {
	needsPi(t)
	fmt.Print("\n| board | memory-limit | devices | messages a second | MB a second |\n|---|---|---|---|---|\n")
	for _, model := range []pi.Model{pi.ZeroW, pi.Zero2, pi.Three, pi.Four} {
		t.Run(model.Name, func(t *testing.T) {
			b := thisBuild(t).broker(t, model, nil)
			const siteDevices, secondsPerMinute = 100, 60
			rate := lastStep(rateSteps, func(rate int) bool { return b.carries(t, siteDevices, float64(rate)) })
			devices := lastStep(deviceSteps, func(n int) bool {
				return b.hasRoomFor(t, n+1) && b.carries(t, n, float64(n)/secondsPerMinute)
			})
			megabytes := framesCarried(t, model) * frameSize / 1e6
			fmt.Printf("| %s | %s | %d | %d | %.1f |\n", model.Name, model.MemoryLimit, devices, rate, megabytes)
		})
	}
}

// lastStep returns the step before the first that fails, or 0.
func lastStep(steps []int, passes func(int) bool) (last int) {
	for _, step := range steps {
		if !passes(step) {
			break
		}
		last = step
	}
	return last
}

// carries reports whether a broker passes the QoS 1 messages of devices to one subscriber, with half of its CPU to spare.
func (b piBroker) carries(t *testing.T, devices int, perSecond float64) bool {
	f := b.newCrowd(t, devices, 1, 1)
	defer f.close()
	f.introduce()
	b.board.Limit()
	defer b.board.Lift()
	share, keptUp := b.carry(t, f, perSecond)
	t.Logf("%d devices, %.1f messages a second: %.0f %% of the CPU; kept up: %t", devices, perSecond, 100*share, keptUp)
	return keptUp && share <= mostCPU
}

// hasRoomFor reports whether a broker's memory allows so many connections.
func (b piBroker) hasRoomFor(t *testing.T, clients int) bool {
	conns := make([]net.Conn, clients)
	defer disconnectAll(conns)
	for i := range conns {
		var err error
		conns[i], err = b.signIn(t.Context(), i, "")
		if err != nil {
			t.Logf("client %d of %d does not get in: %v", i+1, clients, err)
			return false
		}
	}
	return true
}

// framesCarried returns the frames a second that a node takes by Kafka's protocol, with half of its CPU to spare.
func framesCarried(t *testing.T, model pi.Model) float64 {
	s := thisBuild(t).onPis(t, model, 1)
	w := s.writer(t, frames)
	s.limit()
	s.limitedTurn(t, w) // The first turn fills the store's memory.
	f := s.limitedTurn(t, w)
	return min(f.rate, mostCPU*model.CPU/f.cpu)
}
