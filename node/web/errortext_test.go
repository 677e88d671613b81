package web

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"edged/record"
)

func TestFail_callsANodeByItsName(t *testing.T) {
	s := &Server{cfg: Config{Node: plainNode{}}}
	answer := httptest.NewRecorder()
	s.fail(answer, "t", errors.New("node 7 is not connected"))
	if !strings.Contains(answer.Body.String(), `"pi1 is not connected"`) {
		t.Error(answer.Body)
	}
}

func TestErrorText_hasNoWordsOfGoAndCallsNoMemberNew(t *testing.T) {
	s := &Server{cfg: Config{Node: plainNode{}}}
	got := s.errorText(fmt.Errorf("%w: %w", record.ErrNotReady, context.DeadlineExceeded))
	if got != "the node has not caught up with a majority of its cluster; retry: no answer came in time" {
		t.Error(got)
	}
}
