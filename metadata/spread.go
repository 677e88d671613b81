package metadata

// NamesPartitioning reports whether a command sets upstream.partitioning. Older releases refuse that setting when they
// apply the command, so it belongs to record.SpreadKeys.
func NamesPartitioning(c Command) (names bool) {
	switch c := c.(type) {
	case *CreateTopic:
		_, names = c.Configs[UpstreamPartitioning]
	case *AlterTopic:
		_, names = c.Set[UpstreamPartitioning]
	}
	return names
}
