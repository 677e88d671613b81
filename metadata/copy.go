package metadata

// Snapshot returns the picture as Cluster.Snapshot does. A backup stores it.
func (p *Picture) Snapshot() []byte { return p.snapshot() }
