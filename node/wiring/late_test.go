package wiring

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"edged/node/metadata"
	"edged/node/proposer"
	"edged/node/web"
	"edged/record"
	"edged/transport/givenup"
	"edged/transport/rpc"
)

func TestLateProposal_isRefusedOnceItsSenderHasGivenUp(t *testing.T) {
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		from, cmd := nodes[0], &metadata.AllocProducerIDs{Node: nodes[0].view.Self(), Count: 1}
		if from.view.MetadataLeader() == from.view.Self() {
			from = nodes[1]
		}
		if _, err := from.proposer.Propose(t.Context(), cmd); err != nil {
			t.Fatal(err)
		}
		data, err := from.view.Picture().Encode(cmd)
		if err != nil {
			t.Fatal(err)
		}
		const callPropose = rpc.Call[rpc.Raw, proposer.Answer](rpc.Propose)
		_, err = callPropose.Send(t.Context(), from.peers, from.view.MetadataLeader(), data)
		if !errors.Is(err, record.ErrTimeout) {
			t.Errorf("a late copy of the proposal ends with %v", err)
		}
	})
}

func TestLateAck_isNotCommitted(t *testing.T) {
	for _, c := range []struct {
		method, target string
		closed, served bool
	}{
		{"GET", "/topics/t?group=g&ack=1", true, false}, {"GET", "/topics/t?group=g&ack=1", false, true}, {"POST", "/topics/t", true, true},
	} {
		served := false
		ctx := web.WithConn(t.Context(), &givenup.Simulated{State: givenup.State{Closed: c.closed}})
		handler := dropAbandonedAcks(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served = true }))
		if handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, c.method, c.target, nil)); served != c.served {
			t.Errorf("%+v: served %t", c, served)
		}
	}
}
