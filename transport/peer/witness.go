package peer

// check is Transport.check for the hello of this connection.
func (c *conn) check(h hello) (err error) {
	if screen := c.t.cfg.Screen; screen != nil {
		c.witness, err = screen(c.nc, h.id)
		if err != nil {
			return err
		}
	}
	return c.t.check(h)
}

func (c *conn) isWitness() bool { return c.witness != nil && c.witness() }
