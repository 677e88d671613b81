package wiring

import (
	"context"
	"errors"
	"flag"
	"net"
	"os"
	"testing"
)

// The tests start nodes and mostly wait for them, so more of them run at once than there are processors. -parallel changes it.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("there is no DNS server") // no question leaves the machine
	}}
	os.Exit(m.Run())
}
