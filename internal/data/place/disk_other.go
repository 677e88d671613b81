//go:build !unix

package place

// onOtherDisk reports false, because no node runs on this system.
func onOtherDisk(_, _ string) bool { return false }
