package standby

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"edged/internal/finding/detail"
	"edged/record"
	"edged/transport"
	"edged/transport/wire"

	"github.com/vmihailenco/msgpack/v5"
)

// Prefix begins each reason.
const Prefix = "the node waits for its disk: "

// These bound the connections of one port, the bytes of a request, and the life of a connection.
const (
	maxConns        = 32
	maxRequestBytes = 16 << 10
	connTimeout     = 5 * time.Second
)

// Server holds the ports of a node. It has a goroutine for each port and each connection, until Close.
type Server struct {
	log     *slog.Logger
	reason  atomic.Pointer[string]
	closers []io.Closer
	wg      sync.WaitGroup
}

// Open listens at the HTTP and native addresses, and at the socket in dataDir. It leaves out a port that it cannot get.
func Open(httpAddr, nativeAddr, dataDir, reason string, log *slog.Logger) *Server {
	s := &Server{log: log}
	s.SetReason(reason)
	s.listen("tcp", httpAddr, s.answerHTTP)
	s.listen("tcp", nativeAddr, s.answerNative)
	// A node would refuse a new directory that has a socket in it.
	if _, err := os.Stat(filepath.Join(dataDir, "identity")); err == nil {
		socket := filepath.Join(dataDir, wire.LocalSocket)
		_ = os.Remove(socket) // A process that was killed has left it.
		s.listen("unix", socket, s.answerLocal)
	}
	return s
}

// SetReason changes the answer. The reason begins with Prefix.
func (s *Server) SetReason(reason string) { s.reason.Store(&reason) }

// Close frees the ports.
func (s *Server) Close() {
	for _, c := range s.closers {
		_ = c.Close() // Each listener is closed twice, because it may not be served yet.
	}
	s.wg.Wait()
}

func (s *Server) listen(network, addr string, answer func(net.Conn) error) {
	ln, err := net.Listen(network, addr)
	if err != nil {
		s.log.Debug("cannot tell clients why the node waits", "err", err)
		return
	}
	handle := func(nc net.Conn) {
		if err := errors.Join(nc.SetDeadline(time.Now().Add(connTimeout)), answer(nc), nc.Close()); err != nil {
			s.log.Debug("a client has not learnt why the node waits", "err", err)
		}
	}
	route := func([4]byte) transport.Handler { return handle }
	accept := transport.New(transport.Config{MaxConns: maxConns, Logger: s.log, Route: route})
	s.closers = append(s.closers, accept, ln)
	s.wg.Go(func() { _ = accept.Serve(ln) }) // Only Close ends it.
}

// answerHTTP answers one request. The process is live, because a restart would not help.
func (s *Server) answerHTTP(nc net.Conn) error {
	req, err := http.ReadRequest(bufio.NewReader(io.LimitReader(nc, maxRequestBytes)))
	if err != nil {
		return err
	}
	code := http.StatusServiceUnavailable
	text := *s.reason.Load() + "\n"
	if req.URL.Path == "/livez" {
		code = http.StatusOK
		text = "ok\n"
	}
	_, _ = io.Copy(io.Discard, req.Body) // Unread bytes would reset the connection.
	resp := http.Response{
		StatusCode: code, ProtoMajor: 1, ProtoMinor: 1, Request: req, Close: true,
		Header: http.Header{"Content-Type": {"text/plain; charset=utf-8"}, "X-Content-Type-Options": {"nosniff"}},
		Body:   io.NopCloser(strings.NewReader(text)), ContentLength: int64(len(text)),
	}
	return resp.Write(nc)
}

func (s *Server) answerLocal(nc net.Conn) error {
	if _, err := wire.ReadLocal(nc); err != nil {
		return err
	}
	if err := wire.AnswerLocal(nc, nil); err != nil {
		return err
	}
	return s.answerNative(nc)
}

// answerNative answers the hello with an error frame about the whole connection; see transport/wire/README.md.
func (s *Server) answerNative(nc net.Conn) error {
	if _, err := wire.ReadFrame(nc, maxRequestBytes); err != nil {
		return err
	}
	var frame bytes.Buffer
	enc := msgpack.NewEncoder(&frame)
	const values, wholeConnection = 3, 0 // A frame has a correlation, an error and a body.
	why := fault{Code: record.ErrNotReady.Code, Message: *s.reason.Load(), Retriable: true, Detail: detail.WaitsForDisk}
	err := errors.Join(enc.EncodeArrayLen(values), enc.EncodeInt(wholeConnection), enc.Encode(why), enc.EncodeNil())
	if err != nil {
		return err
	}
	b := frame.Bytes()
	_, err = nc.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	return err
}

type fault struct {
	Code      string      `msgpack:"code"`
	Message   string      `msgpack:"message"`
	Retriable bool        `msgpack:"retriable"`
	Detail    detail.Kind `msgpack:"detail"`
}
