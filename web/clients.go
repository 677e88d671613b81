package web

import (
	"context"
	"net/http"

	"edged/internal/mqtt/roster"
	"edged/rights"
)

// listClients answers GET /api/clients.
func (s *Server) listClients(w http.ResponseWriter, r *http.Request) {
	if err := s.cfg.Desk.OnTopic(callerOf(r), rights.Read, roster.Topic); err != nil {
		s.fail(w, roster.Topic, err)
		return
	}
	if s.cfg.ListClients == nil {
		refuse(w, http.StatusServiceUnavailable, "this server knows no MQTT clients")
		return
	}
	q := query{Values: r.URL.Query()}
	limit := min(q.natural("limit", roster.DefaultLimit), roster.MaxLimit)
	if q.err != nil {
		refuse(w, http.StatusBadRequest, "%v", q.err)
		return
	}
	x := s.newExchange(w, r, rights.Read, s.answers)
	defer x.memory.release()
	ctx, cancel := context.WithTimeout(r.Context(), clusterTimeout)
	defer cancel()
	x.writeWithin(clusterTimeout + responseTimeout)
	if err := x.memory.grow(ctx, answerBytes/2); err != nil {
		s.fail(w, "", err)
		return
	}
	req := roster.Request{Search: q.Get("search"), Limit: int32(limit), After: q.Get("after"), Sessions: true}
	listing, err := s.cfg.ListClients(ctx, s.ReaderOf(r), req)
	if err != nil {
		s.fail(w, "", err)
		return
	}
	answer(w, http.StatusOK, listing)
}
