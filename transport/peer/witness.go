package peer

import "net"

// screener is a Handler that restricts witnesses. They neither send nor get broadcasts, and their calls are marked.
type screener interface {
	// Screen returns an error if the credential of a connection does not fit the identity that it claims. isWitness is
	// asked at each use of the connection, and must not block.
	Screen(nc net.Conn, id Identity) (isWitness func() bool, err error)
}

// check is Transport.check for the hello of this connection.
func (c *conn) check(h hello) (err error) {
	if s, ok := c.t.handler.(screener); ok {
		if c.witness, err = s.Screen(c.nc, h.id); err != nil {
			return err
		}
	}
	return c.t.check(h)
}

func (c *conn) isWitness() bool { return c.witness != nil && c.witness() }
