package features

import (
	"testing"

	"edged/internal/rpc"
	"edged/record"
)

func TestPrepareRequest_isAPlainFeatureForOlderReleases(t *testing.T) {
	body, err := rpc.Encode(prepareRequest{Feature: record.Moves, Following: []record.Feature{record.Transactions}})
	if err != nil {
		t.Fatal(err)
	}
	var plain record.Feature
	if err := rpc.Decode(body, &plain); err != nil || plain != record.Moves {
		t.Errorf("an older release reads %+v, %v", plain, err)
	}

	body, err = rpc.Encode(record.Moves)
	if err != nil {
		t.Fatal(err)
	}
	var request prepareRequest
	if err := rpc.Decode(body, &request); err != nil || request.Feature != record.Moves {
		t.Errorf("the request of an older release reads as %+v, %v", request, err)
	}
}
